/// A raw deflate stream whose uncompressed length is stored separately. It is slower to compress than
/// `LZ4Block`, and a quarter smaller.
package final class DeflateBlock {
    package init() {}

    /// A level 6 encoder. No reader needs to reproduce its output.
    private let encoder = GoChainEncoder(level: 6)

    /// Compresses `bytes`. Returns nil if that would save less than 10%.
    package func pack(_ bytes: [UInt8]) -> [UInt8]? {
        guard bytes.count > 32 else { return nil }
        let packed = bytes.withUnsafeBufferPointer { raw in
            var mark = DeflateCheckpoint()
            let window = InputWindow(bytes: raw, start: 0, total: Int64(raw.count))
            return encoder?.encode(window, from: &mark, to: .max)?.bytes
        }
        return packed.flatMap { $0.count <= bytes.count - bytes.count / 10 ? $0 : nil }
    }

    /// Decompresses `bytes`. Returns nil unless they are valid and yield exactly `length` bytes.
    package static func unpack(_ bytes: UnsafeRawBufferPointer, length: Int) -> [UInt8]? {
        // Deflate expands at most 1,032-fold, so reject a larger length before allocating memory for it.
        guard length / 1032 <= bytes.count else { return nil }
        let uncompressed = [UInt8](unsafeUninitializedCapacity: length) { target, count in
            count = Inflater.unpack(bytes, into: UnsafeMutableRawBufferPointer(target)) ?? 0
        }
        return uncompressed.count == length ? uncompressed : nil
    }
}
