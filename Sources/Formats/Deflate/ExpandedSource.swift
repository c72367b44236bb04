import Synchronization

/// The expanded bytes of a layer: its uncompressed bytes with the inner streams decompressed too. Sequential
/// reads are the most efficient.
package final class ExpandedSource: BlobSource, Sendable {
    private let uncompressed: any BlobSource
    private let locations: [ExpandedRange]
    /// The most recently read inner stream, cached because reads are usually sequential.
    private let latest = Mutex<(stream: Int, source: GzipSource)?>(nil)

    package init(_ uncompressed: any BlobSource, opening locations: [ExpandedRange]) {
        (self.uncompressed, self.locations) = (uncompressed, locations)
    }

    package var size: Int64 {
        uncompressed.size + (locations.last.map { $0.expanded.upperBound - $0.packed.upperBound } ?? 0)
    }

    package func read(_ range: Range<Int64>) throws -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(range.count)
        for part in locations.parts(ofExpanded: range) {
            bytes += try part.stream.map { try source($0).read(part.range) } ?? uncompressed.read(part.range)
        }
        return bytes
    }

    private func source(_ stream: Int) -> GzipSource {
        latest.withLock { latest in
            if let latest, latest.stream == stream { return latest.source }
            let source = GzipSource(zlib: SliceSource(uncompressed, locations[stream].packed))
            latest = (stream, source)
            return source
        }
    }
}

/// A byte range of another source.
struct SliceSource: BlobSource {
    private let whole: any BlobSource
    private let range: Range<Int64>

    init(_ whole: any BlobSource, _ range: Range<Int64>) { (self.whole, self.range) = (whole, range) }

    var size: Int64 { Int64(range.count) }

    func read(_ part: Range<Int64>) throws -> [UInt8] {
        try whole.read(range.lowerBound + part.lowerBound..<range.lowerBound + part.upperBound)
    }
}
