import Support

/// A compressed stream inside a layer's uncompressed bytes, such as a program's debug data, that the recipe
/// stores decompressed.
///
/// With all inner streams decompressed, the layer's bytes are called *expanded*. The
/// recipe's segments produce the expanded bytes.
package struct InnerStream: Hashable, Sendable {
    /// The maximum number of inner streams per layer.
    package static let most = 1024

    package let location: ExpandedRange
    /// The parameters that reproduce the stream.
    package let compression: CompressionParameters

    package init(_ location: ExpandedRange, _ compression: CompressionParameters) {
        (self.location, self.compression) = (location, compression)
    }
}

/// The range of a zlib stream (RFC 1950) in a layer's uncompressed bytes, and of its contents in the expanded
/// bytes.
package struct ExpandedRange: Hashable, Sendable {
    package static let headerCount: Int64 = 2
    package static let trailerCount: Int64 = 4

    /// The range of the compressed stream, including header and trailer.
    package let packed: Range<Int64>
    package let expanded: Range<Int64>

    package init(packed: Range<Int64>, expanded: Range<Int64>) {
        (self.packed, self.expanded) = (packed, expanded)
    }
}

/// A part of a layer that lies either within one inner stream or outside all of them.
package struct ExpandedPart: Hashable {
    /// The index of the inner stream, or nil if the part is outside all of them.
    package let stream: Int?
    /// The range relative to the start of the stream. For a part outside the streams, it is the range in the
    /// layer's other form, uncompressed or expanded.
    package let range: Range<Int64>
}

extension [ExpandedRange] {
    /// Splits a range of expanded bytes at the boundaries of the inner streams.
    package func parts(ofExpanded range: Range<Int64>) -> [ExpandedPart] {
        parts(of: range, \.expanded, \.packed)
    }

    /// Splits a range of uncompressed bytes at the boundaries of the inner streams.
    package func parts(ofPlain range: Range<Int64>) -> [ExpandedPart] {
        parts(of: range, \.packed, \.expanded)
    }

    private func parts(
        of range: Range<Int64>, _ side: KeyPath<ExpandedRange, Range<Int64>>,
        _ other: KeyPath<ExpandedRange, Range<Int64>>
    ) -> [ExpandedPart] {
        var parts: [ExpandedPart] = []
        var location = range.lowerBound
        var index = partitioningIndex { $0[keyPath: side].upperBound > location }
        while location < range.upperBound {
            let next = index < count ? self[index][keyPath: side] : nil
            if let next, next.lowerBound <= location {
                let end = Swift.min(next.upperBound, range.upperBound)
                parts.append(
                    ExpandedPart(stream: index, range: location - next.lowerBound..<end - next.lowerBound))
                location = end
                index += 1
            } else {
                let end = Swift.min(next?.lowerBound ?? .max, range.upperBound)
                let last = index > 0 ? self[index - 1] : nil
                let shift = last.map { $0[keyPath: other].upperBound - $0[keyPath: side].upperBound } ?? 0
                parts.append(ExpandedPart(stream: nil, range: location + shift..<end + shift))
                location = end
            }
        }
        return parts
    }

    /// Returns whether the ranges are valid for a layer of this size: they are in order, with the same gaps
    /// in the uncompressed and expanded bytes.
    package func arePossible(in uncompressedLength: Int64) -> Bool {
        var (packed, expanded) = (Int64(0), Int64(0))
        for next in self {
            guard next.packed.lowerBound >= packed,
                next.packed.lowerBound - packed == next.expanded.lowerBound - expanded,
                !next.expanded.isEmpty,
                next.packed.count > ExpandedRange.headerCount + ExpandedRange.trailerCount,
                next.packed.upperBound <= uncompressedLength
            else { return false }
            (packed, expanded) = (next.packed.upperBound, next.expanded.upperBound)
        }
        return count <= InnerStream.most
    }
}
