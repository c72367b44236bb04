/// Reproduces levels 1, 5 and 6 of klauspost/compress, and of Go's `compress/flate` from 1.27 on, for a
/// single stream.
final class StreamedEncoder: ExactEncoder {
    /// The number of blocks before a checkpoint from which the tables are rebuilt. With fewer blocks, they
    /// less often equal the tables built from the whole stream. Level 1 needs more, because it inserts few
    /// positions and converges slowly.
    private let warmBlocks: Int
    var margin: Int { warmBlocks * BlockCompressor.blockLength }

    private let series: BlockCompressor
    /// Used in the first pass to check that the blocks before a checkpoint rebuild the same tables as the
    /// whole stream.
    private let trial: BlockCompressor?
    /// The current stream position of `series`, and the start of its window.
    private var followed: (position: Int64, window: Int64)?

    /// Returns nil for a level that uses another algorithm.
    init?(level: Int, listsAll: Bool, isFirst: Bool) {
        guard let series = BlockCompressor(level: level, listsAll: listsAll) else { return nil }
        self.series = series
        warmBlocks = level == 1 ? 8 : 2
        trial = isFirst ? BlockCompressor(level: level, listsAll: listsAll) : nil
    }

    func encode(_ window: InputWindow, from mark: inout DeflateCheckpoint, to goal: Int64) -> EncodedRun? {
        series.writer.sink = BitWriter(partial: mark.partial, bits: mark.bits)
        series.writer.state = mark.codes
        guard let bytes = window.bytes.baseAddress else { return finish(&mark, window.total) }
        if let followed, followed.position == mark.uncompressed, trial != nil {
            series.move(by: Int(window.start - followed.window))
        } else {
            prepare(series, for: mark.uncompressed, window, bytes)
        }
        var position = mark.uncompressed
        while position < window.total {
            let length = min(Int64(BlockCompressor.blockLength), window.end - position)
            guard length == BlockCompressor.blockLength || window.total == window.end else { return nil }
            let at = Int(position - window.start)
            position += length
            series.write(at..<at + Int(length), of: bytes, isFlushed: position == window.total)
            guard position >= goal, position < window.total else { continue }
            if let trial {
                prepare(trial, for: position, window, bytes)
                if !series.isEquivalent(trial, at: Int(position - window.start)) { continue }
            }
            followed = (position, window.start)
            mark.uncompressed = position
            mark.codes = series.writer.state
            return series.writer.sink.endRun(at: &mark)
        }
        return finish(&mark, position)
    }

    private func finish(_ mark: inout DeflateCheckpoint, _ position: Int64) -> EncodedRun {
        series.writer.finish()
        mark = DeflateCheckpoint()
        mark.uncompressed = position
        return EncodedRun(bytes: series.writer.sink.drain(), isLast: true)
    }

    private func prepare(
        _ series: BlockCompressor, for position: Int64, _ window: InputWindow, _ bytes: UnsafePointer<UInt8>
    ) {
        let length = BlockCompressor.blockLength
        let blocks = Int(position / Int64(length))
        let at = Int(position - window.start)
        let warm = min(warmBlocks, blocks, at / length)
        series.restart(at: at - warm * length, after: blocks - warm)
        for number in 0..<warm {
            let start = at - (warm - number) * length
            series.learn(start..<start + length, of: bytes)
        }
    }
}
