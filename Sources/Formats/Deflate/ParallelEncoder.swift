/// Reproduces klauspost/pgzip, which podman, buildah and skopeo use. It compresses pieces of 1 MiB, each with
/// the end of the previous piece as its dictionary.
final class ParallelEncoder: ExactEncoder {
    static let pieceLength: Int64 = 1 << 20
    private static let dictionaryLength = 16 << 10
    var margin: Int { Self.dictionaryLength }

    private let series: BlockCompressor

    /// Returns nil for a level that uses another algorithm.
    init?(level: Int, listsAll: Bool) {
        guard let series = BlockCompressor(level: level, listsAll: listsAll) else { return nil }
        self.series = series
    }

    func encode(_ window: InputWindow, from mark: inout DeflateCheckpoint, to goal: Int64) -> EncodedRun? {
        series.writer.sink = BitWriter()
        series.writer.state = nil
        var position = mark.uncompressed
        while true {
            let end = min((position / Self.pieceLength + 1) * Self.pieceLength, window.total)
            guard end <= window.end else { return nil }
            if let bytes = window.bytes.baseAddress {
                write(Int(position - window.start)..<Int(end - window.start), of: bytes)
            }
            // If the last piece is full, an empty piece follows it.
            let isLast = end - position < Self.pieceLength
            position = end
            series.writer.sink.store(UnsafeBufferPointer(start: nil, count: 0))
            if isLast { series.writer.finish() }
            guard isLast || position >= goal else { continue }
            mark.uncompressed = position
            return EncodedRun(bytes: series.writer.sink.drain(), isLast: isLast)
        }
    }

    private func write(_ piece: Range<Int>, of bytes: UnsafePointer<UInt8>) {
        let dictionary = max(0, piece.lowerBound - Self.dictionaryLength)..<piece.lowerBound
        series.restart(at: dictionary.lowerBound)
        series.learn(dictionary, of: bytes)
        for start in stride(from: piece.lowerBound, to: piece.upperBound, by: BlockCompressor.blockLength) {
            let end = min(start + BlockCompressor.blockLength, piece.upperBound)
            series.write(start..<end, of: bytes, isFlushed: end == piece.upperBound)
        }
    }
}
