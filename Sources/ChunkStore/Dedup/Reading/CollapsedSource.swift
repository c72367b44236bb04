import Deflate

/// Produces the uncompressed bytes of a deduplicated layer from its expanded bytes by recompressing inner
/// streams on demand.
final class CollapsedSource: BlobSource {
    let size: Int64
    private let expanded: any BlobSource
    private let streams: [InnerStream]
    private let locations: [ExpandedRange]

    init(_ expanded: any BlobSource, _ compression: CompressionParameters) {
        (self.expanded, size, streams) = (expanded, compression.uncompressedLength, compression.inner)
        locations = streams.map(\.location)
    }

    /// - Throws: `RecipeMismatch`, or errors from reading the expanded bytes.
    func read(_ range: Range<Int64>) throws -> [UInt8] {
        if streams.isEmpty { return try expanded.read(range) }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(range.count)
        for part in locations.parts(ofPlain: range) {
            if let stream = part.stream {
                bytes += try read(part.range, of: streams[stream])
            } else {
                bytes += try expanded.read(part.range)
            }
        }
        return bytes
    }

    /// Recompresses everything between the checkpoints around a range in one pass, because the encoder needs
    /// a lot of preceding input at each start.
    private func read(_ range: Range<Int64>, of stream: InnerStream) throws -> ArraySlice<UInt8> {
        let (compression, size) = (stream.compression, Int64(stream.location.packed.count))
        let (start, end) = (Int64(compression.header.count), size - Int64(compression.trailer.count))
        var bytes = compression.header
        var position: Int64 = 0
        let wanted = range.clamped(to: start..<end)
        if !wanted.isEmpty {
            let first = compression.mark(before: wanted.lowerBound)
            let run = try compression.run(
                first...compression.mark(before: wanted.upperBound - 1), size: size,
                of: { [expanded] in
                    let shift = stream.location.expanded.lowerBound
                    return try expanded.read(shift + $0.lowerBound..<shift + $0.upperBound)
                })
            if first > 0 { (bytes, position) = ([], compression.marks[first].packed) }
            bytes += run
        } else if range.lowerBound >= end {
            (bytes, position) = ([], end)
        }
        if range.upperBound > end { bytes += compression.trailer }
        return bytes[Int(range.lowerBound - position)..<Int(range.upperBound - position)]
    }
}
