/// Incrementally recompresses a whole layer exactly as its original encoder did, one run after the other.
package final class LayerRecompressor {
    /// The maximum distance between checkpoints for any encoder: twice 16,384 matches of 258 bytes.
    static let longestRun: Int64 = 9 << 20

    package let compression: CompressionParameters
    private let encoder: any ExactEncoder
    private let margin: Int64
    private var held: [UInt8] = []
    private var start: Int64 = 0
    /// The checkpoint at which the next run begins.
    package private(set) var mark: DeflateCheckpoint
    package private(set) var isDone = false

    package init(_ compression: CompressionParameters) {
        self.compression = compression
        encoder = compression.exactEncoder(isFirst: true)
        margin = Int64(encoder.margin)
        mark = DeflateCheckpoint()
    }

    /// The range of uncompressed bytes that must be added before the next run can begin. Empty if it can
    /// begin now.
    package var needed: Range<Int64> {
        let end = start + Int64(held.count)
        return end..<max(end, min(compression.uncompressedLength, mark.uncompressed + Self.longestRun))
    }

    /// Appends the next uncompressed bytes.
    package func add(_ bytes: [UInt8]) { held += bytes }

    /// Compresses the next run. Returns nil if the encoder could not have produced such a stream.
    package func next() -> [UInt8]? {
        var next = mark
        let run = held.withUnsafeBufferPointer { bytes in
            encoder.encode(
                InputWindow(bytes: bytes, start: start, total: compression.uncompressedLength), from: &next,
                to: mark.uncompressed + compression.spacing)
        }
        guard let run else { return nil }
        mark = next
        isDone = run.isLast
        drop(before: mark.uncompressed)
        return run.bytes
    }

    private func drop(before uncompressed: Int64) {
        let from = max(start, uncompressed - margin)
        held.removeFirst(Int(from - start))
        start = from
    }
}
