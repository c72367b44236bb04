import Support

/// The parameters needed to recompress a recipe's uncompressed bytes into the original blob, which consists
/// of gzip members from a known encoder, usually just one. They also describe inner streams, which have a
/// zlib header and trailer.
package struct CompressionParameters: Hashable, Sendable {
    package let encoder: StreamEncoder
    /// The header of each member, exactly as in the blob.
    package let header: [UInt8]
    /// The bytes after the last compressed stream: the checksum, the length and possibly a few more.
    package let trailer: [UInt8]
    /// The uncompressed size in bytes.
    package let uncompressedLength: Int64
    /// The checkpoints at which compression can resume. The first is at the start of the stream.
    package var marks: [CompressedCheckpoint] = []
    /// The member boundaries, if there is more than one member.
    package var members = GzipMembers()
    /// The inner streams that the recipe stores decompressed, in order.
    package var inner: [InnerStream] = []

    package init(
        encoder: StreamEncoder, header: [UInt8], trailer: [UInt8], uncompressedLength: Int64,
        marks: [CompressedCheckpoint] = [], members: GzipMembers = GzipMembers(), inner: [InnerStream] = []
    ) {
        self.encoder = encoder
        self.header = header
        self.trailer = trailer
        self.uncompressedLength = uncompressedLength
        self.marks = marks
        self.members = members
        self.inner = inner
    }

    /// The uncompressed size with all inner streams expanded. This is the total size of the recipe's
    /// segments.
    package var openSize: Int64 {
        inner.last.map {
            uncompressedLength - $0.location.packed.upperBound + $0.location.expanded.upperBound
        }
            ?? uncompressedLength
    }

    /// The maximum size of the trailer. Recipes with a longer one are rejected.
    package static let longestTrailer = 4096

    /// Returns an encoder that produces everything between the header and the trailer.
    /// - Parameter isFirst: See `StreamEncoder.encoder`.
    func exactEncoder(isFirst: Bool) -> any ExactEncoder {
        let encoder = encoder.encoder(isFirst: isFirst)
        return members.isEmpty ? encoder : MemberEncoder(encoder, members, header: header)
    }

    /// The uncompressed bytes between two checkpoints. This much must be recompressed before a range can be
    /// read.
    package static let spacing: Int64 = 512 << 10
    /// The checkpoint spacing for this stream. It is halved for inner streams and for layers that contain
    /// them.
    package var spacing: Int64 {
        let isInner = header.count == Int(ExpandedRange.headerCount)
        return inner.isEmpty && !isInner ? Self.spacing : Self.spacing / 2
    }

    /// Returns the index of the last checkpoint at or before `offset`, a blob offset within the compressed
    /// stream.
    package func mark(before offset: Int64) -> Int {
        max(0, marks.partitioningIndex { $0.packed > offset } - 1)
    }
}

/// A checkpoint together with the blob offset at which its compressed bytes continue.
package struct CompressedCheckpoint: Hashable, Sendable {
    package var mark: DeflateCheckpoint
    package var packed: Int64

    package init(mark: DeflateCheckpoint, packed: Int64) {
        self.mark = mark
        self.packed = packed
    }

}

/// The error thrown when a recipe does not reproduce its original blob.
package struct RecipeMismatch: Error {
    package let what: String

    package init(what: String) {
        self.what = what
    }

}

extension CompressionParameters {
    /// Recompresses the data covered by a range of checkpoints.
    /// - Parameters:
    ///   - marks: The indexes of the first and last checkpoint. The run that begins at the last one is
    ///     included.
    ///   - size: The size of the compressed stream, including header and trailer.
    ///   - uncompressed: Returns a range of the uncompressed bytes.
    package func run(
        _ marks: ClosedRange<Int>, size: Int64, of uncompressed: (Range<Int64>) throws -> [UInt8]
    ) throws -> [UInt8] {
        let first = self.marks[marks.lowerBound]
        let next = marks.upperBound + 1 < self.marks.count ? self.marks[marks.upperBound + 1] : nil
        let encoder = exactEncoder(isFirst: false)
        let margin = Int64(encoder.margin)
        var mark = first.mark
        let start = max(0, mark.uncompressed - margin)
        let end = min(uncompressedLength, (next?.mark.uncompressed ?? uncompressedLength) + margin)
        let run = try uncompressed(start..<end).withUnsafeBufferPointer { bytes in
            encoder.encode(
                InputWindow(bytes: bytes, start: start, total: uncompressedLength), from: &mark,
                to: next?.mark.uncompressed ?? .max)
        }
        let packedEnd = next?.packed ?? size - Int64(trailer.count)
        guard let run, run.isLast == (next == nil), next == nil || mark == next?.mark,
            Int64(run.bytes.count) == packedEnd - first.packed
        else {
            throw RecipeMismatch(
                what: "rebuilding the deduplicated blob produced different data than the original")
        }
        return run.bytes
    }
}
