import Deflate
import Support

/// How a recipe names one chunk.
package enum ChunkName: Hashable, Sendable {
    /// The chunk's row in this store's index. Stored recipes use this form, because consecutive chunks have
    /// consecutive numbers and cost one byte each.
    case number(Int64)
    /// The hash of the chunk's bytes. Recipes sent between nodes use this form.
    case id(ChunkID)
}

/// A chunk as a recipe uses it.
package struct ChunkReference: Hashable, Sendable {
    package var name: ChunkName
    /// The length in bytes, in `1...Recipe.maximumChunkLength`.
    package var length: Int

    package init(name: ChunkName, length: Int) {
        self.name = name
        self.length = length
    }
}

/// The ordered list of segments from which a blob is rebuilt byte for byte.
///
/// The initializer checks the invariants, so readers need not: the lengths add up to `size`, and every chunk
/// and zip entry is used exactly once and in order. Only rebuilding the blob can verify its digest.
package struct Recipe: Hashable, Sendable {
    /// The maximum chunk length in bytes. A reader holds a whole chunk in memory to verify it.
    package static let maximumChunkLength = 1 << 20
    /// The largest blob, in bytes.
    package static let maximumSize: Int64 = 1 << 48

    /// A contiguous part of the blob.
    package enum Segment: Hashable, Sendable {
        /// Bytes stored inline in the recipe.
        case stored([UInt8])
        /// The next `count` chunks.
        case chunks(count: Int)
        /// The next `count` zip entries: local header, data, descriptor.
        case zipEntries(count: Int)
        /// The central directory of all zip entries with its end record.
        case zipDirectory
    }

    package let blob: Digest
    /// The blob's size in bytes.
    package let size: Int64
    /// In the order in which the segments use them.
    package let chunks: [ChunkReference]
    package let entries: [ZipEntryHeader]
    package let segments: [Segment]
    /// Set if the segments produce the uncompressed bytes of a compressed blob.
    package let compression: CompressionParameters?

    /// The number of bytes that the segments produce.
    package var openSize: Int64 { compression?.openSize ?? size }
    /// The ranges of a layer's inner streams.
    package var opened: [ExpandedRange] { compression?.inner.map(\.location) ?? [] }

    /// - Throws: `RecipeError.malformed` when the parts do not add up to `size`.
    package init(
        blob: Digest, size: Int64, chunks: [ChunkReference], entries: [ZipEntryHeader], segments: [Segment],
        compression: CompressionParameters? = nil
    ) throws(RecipeError) {
        self.blob = blob
        self.size = size
        self.chunks = chunks
        self.entries = entries
        self.segments = segments
        self.compression = compression
        if let compression {
            try Self.check(compression, size: size)
            try Self.check(compression.inner, in: compression.uncompressedLength)
        }
        let layout = try RecipeLayout(chunks: chunks, entries: entries, segments: segments)
        guard layout.size == openSize else {
            throw .malformed("its parts total \(layout.size) bytes, but the blob has \(openSize)")
        }
    }

    private static func check(_ inner: [InnerStream], in uncompressedLength: Int64) throws(RecipeError) {
        guard inner.map(\.location).arePossible(in: uncompressedLength) else {
            throw .malformed("the compressed streams nested in the layer overlap or lie outside it")
        }
        for stream in inner {
            let compression = stream.compression
            guard compression.uncompressedLength == stream.location.expanded.count, compression.inner.isEmpty,
                compression.members.isEmpty,
                compression.header.count == ExpandedRange.headerCount,
                compression.trailer.count == ExpandedRange.trailerCount
            else { throw .malformed("a compressed stream nested in the layer is not zlib-encoded") }
            try check(compression, size: Int64(stream.location.packed.count))
        }
    }

    private static func check(_ compression: CompressionParameters, size: Int64) throws(RecipeError) {
        let (start, end) = (Int64(compression.header.count), size - Int64(compression.trailer.count))
        guard start < end,
            compression.marks.first == CompressedCheckpoint(mark: DeflateCheckpoint(), packed: start)
        else {
            throw .malformed("the compression metadata does not describe the start of the compressed data")
        }
        for (mark, next) in zip(compression.marks, compression.marks.dropFirst())
        where mark.packed >= next.packed || mark.mark.uncompressed >= next.mark.uncompressed {
            throw .malformed("the compression checkpoints are not in ascending order")
        }
        for mark in compression.marks {
            guard mark.packed < end, mark.mark.isPossible(in: compression.uncompressedLength) else {
                throw .malformed(
                    "corrupt compression metadata: a compression checkpoint lies outside the data")
            }
        }
    }
}
