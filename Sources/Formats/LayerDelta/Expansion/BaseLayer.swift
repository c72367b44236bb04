import Deflate
import Support
import Synchronization

/// A layer that both sides have. Copies of this value share its expansion, whose temporary files last as long as
/// they do.
package struct BaseLayer: Sendable {
    private final class Shared: Sendable {
        let expansion = Mutex<BaseExpansion?>(nil)
    }

    package let digest: Digest
    let blob: any BlobSource
    let uncompressed: (any BlobSource)?
    private let lease: (any Sendable)?
    private let shared = Shared()

    /// - Parameters:
    ///   - uncompressed: the result of decompressing a gzip layer, if reading that is faster.
    ///   - lease: an object that is kept as long as the layer may be read.
    package init(
        _ digest: Digest, blob: any BlobSource, uncompressed: (any BlobSource)? = nil,
        lease: (any Sendable)? = nil
    ) {
        (self.digest, self.blob, self.uncompressed, self.lease) = (digest, blob, uncompressed, lease)
    }

    /// Estimates the bytes of the layer's temporary files, without the contents of inner streams. Blocks.
    package func estimateExpandedSize() throws -> Int64 {
        if let uncompressed { return uncompressed.size }
        guard blob.size > GzipHeader.trailerCount else { return blob.size }
        let start = try blob.read(0..<4)
        let typical = 3 * blob.size
        if start.starts(with: Zstd.magic) { return typical }
        guard start.starts(with: GzipHeader.magic) else { return blob.size }
        // The trailer has the size of the last member only, modulo 4 GiB.
        let stated = try blob.read(blob.size - 4..<blob.size).reversed().reduce(Int64(0)) {
            $0 << 8 | Int64($1)
        }
        return stated > blob.size / 2 ? stated : typical
    }

    func expansion(_ format: DeltaFormat, isOpaque: Bool, in space: ScratchSpace, _ memory: MemoryGuard)
        -> BaseExpansion
    {
        shared.expansion.withLock { known in
            if let known, known.format == format, known.isOpaque == isOpaque, !known.hasFailed {
                return known
            }
            // A copy of `self` would be a reference cycle.
            let layer = BaseLayer(digest, blob: blob, uncompressed: uncompressed, lease: lease)
            let expansion = BaseExpansion(layer, format, isOpaque: isOpaque, in: space, memory)
            known = expansion
            return expansion
        }
    }

    /// Returns a function that returns the next uncompressed bytes, or nil at the end.
    func reader(_ format: DeltaFormat, isOpaque: Bool) throws -> () throws -> [UInt8]? {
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
                let content = try Zstd.content(of: blob, format: format)
                return reader { try content($0.count) }
            }
        }
        return reader { try blob.read($0.clamped(to: 0..<blob.size)) }
    }
}
