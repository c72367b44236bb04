import Deflate
import Support

/// A layer that both sides have.
package struct BaseLayer: Sendable {
    package let digest: Digest
    let blob: any BlobSource
    let uncompressed: (any BlobSource)?

    /// - Parameter uncompressed: the result of decompressing a gzip layer, if reading that is faster.
    package init(_ digest: Digest, blob: any BlobSource, uncompressed: (any BlobSource)? = nil) {
        (self.digest, self.blob, self.uncompressed) = (digest, blob, uncompressed)
    }

    /// Returns a function that returns the next uncompressed bytes, or nil at the end.
    func reader(isOpaque: Bool) throws -> () throws -> [UInt8]? {
        let step: Int64 = 1 << 20
        var offset: Int64 = 0
        func reader(_ read: @escaping (Range<Int64>) throws -> [UInt8]) -> () throws -> [UInt8]? {
            {
                let bytes = try read(offset..<offset + step)
                offset += Int64(bytes.count)
                return bytes.isEmpty ? nil : bytes
            }
        }
        if !isOpaque {
            if let uncompressed {
                return reader { try uncompressed.read($0.clamped(to: 0..<uncompressed.size)) }
            }
            let start = try blob.read(0..<min(blob.size, Int64(GzipHeader.longest)))
            if let header = GzipHeader(start) {
                return reader(GzipSource(blob, header: Array(start[..<header.count])).readUp)
            }
            if start.starts(with: Zstd.magic) {
                let frames = try ZstdDecompressor(blob)
                return reader { try frames.next($0.count) }
            }
        }
        return reader { try blob.read($0.clamped(to: 0..<blob.size)) }
    }
}

/// A base in the form that deltas refer to. It has two areas: its uncompressed bytes, and the contents of all their
/// inner streams.
struct ExpandedBase: Sendable {
    /// An address is the number of an area, shifted by this many bits, plus an offset in it. Base `n` has the areas
    /// `2n` and `2n + 1`.
    static let areaShift = 48

    private(set) var areas: [ScratchFile]
    /// The fingerprints of the inner streams.
    private(set) var streams: Set<UInt64> = []

    /// Blocks.
    /// - Parameter isOpaque: whether the base is used as it is, without decompressing it.
    init(_ base: BaseLayer, isOpaque: Bool, in space: ScratchSpace, isCancelled: () -> Bool) throws {
        areas = [try ScratchFile(in: space), try ScratchFile(in: space)]
        let read = try base.reader(isOpaque: isOpaque)
        var scanner = InnerStreamScanner(windowSize: 1 << 20, blobSize: base.blob.size)
        while let window = try scanner.next(read) {
            if isCancelled() { throw CancellationError() }
            try areas[0].append(window.bytes)
            try areas[1].append(window.streams.flatMap(\.bytes))
            if streams.count < 1 << 20 { streams.formUnion(window.streams.map(\.fingerprint)) }
        }
    }
}
