import CZstd
import PullThrough
import Support

/// A signed list as one zstd frame. Every revision repeats all names, so compression saves about two thirds.
package enum CompressedList {
    /// The query field with which a site accepts this form.
    package static let queryField = "zstd"
    private static let magic: [UInt8] = [0x28, 0xb5, 0x2f, 0xfd]

    package static func compress(_ list: [UInt8]) async throws -> [UInt8] {
        try await FileBytes.onThread {
            var frame = [UInt8](repeating: 0, count: ZSTD_compressBound(list.count))
            let count = frame.withUnsafeMutableBytes {
                ZSTD_compress($0.baseAddress, $0.count, list, list.count, 3)
            }
            return ZSTD_isError(count) == 0 ? Array(frame.prefix(count)) : list
        }
    }

    /// Returns other bytes unchanged, as an earlier release sends them.
    /// - Parameter limit: the largest size of the list, in bytes.
    package static func decompress(_ bytes: [UInt8], limit: Int) async throws -> [UInt8] {
        guard bytes.starts(with: magic) else { return bytes }
        // The codes for an unknown size and for an error exceed every limit.
        let size = ZSTD_getFrameContentSize(bytes, bytes.count)
        guard size <= limit else { throw WireError.malformed("the compressed list is corrupt or too large") }
        return try await FileBytes.onThread {
            var list = [UInt8](repeating: 0, count: Int(size))
            let count = list.withUnsafeMutableBytes {
                ZSTD_decompress($0.baseAddress, $0.count, bytes, bytes.count)
            }
            guard count == list.count else { throw WireError.malformed("the compressed list is corrupt") }
            return list
        }
    }
}
