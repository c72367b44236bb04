import Deflate

/// The range of a base layer that is similar to a chunk of another layer.
struct DeltaBaseRange: Hashable, Sendable {
    /// The range to search; empty if there is no similar data.
    let range: Range<Int64>
    /// The offset within `range` at which the chunk's first byte is expected to match.
    let location: Int

    /// Creates the range around the same offset in the base layer's version of the file.
    /// - Parameters:
    ///   - offset: the chunk's offset in its own file.
    ///   - old: the range of the corresponding file in the base layer.
    init(at offset: Int64, _ length: Int, in old: Range<Int64>) {
        let from = min(old.lowerBound + offset, old.upperBound)
        let start = max(old.lowerBound, from - BinaryDelta.reach)
        let end = min(old.upperBound, from + Int64(length) + BinaryDelta.reach)
        (range, location) = (start..<end, Int(from - start))
    }
}

extension BlobSource {
    /// Returns the bytes that chunk ranges refer to: the expanded bytes of a gzip blob, or the blob itself
    /// otherwise. Blocks.
    func unpacked(opening locations: [ExpandedRange] = []) throws -> any BlobSource {
        let beginning = try read(0..<min(size, Int64(GzipHeader.longest)))
        guard let header = GzipHeader(beginning) else { return self }
        let uncompressed = GzipSource(self, header: Array(beginning.prefix(header.count)))
        return locations.isEmpty ? uncompressed : ExpandedSource(uncompressed, opening: locations)
    }
}
