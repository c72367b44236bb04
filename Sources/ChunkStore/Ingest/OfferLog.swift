import Deflate
import Support

/// Records the checksums of the bytes that an ingest writes, so that they can be offered once it is parked.
///
/// The file is never synced. A lost record only reduces the offer, and lost bytes fail their checksum.
struct OfferLog: Sendable {
    private(set) var offer: PartialOffer?
    /// The length of the file; nil while no bytes are recorded.
    private var end: Int64?
    /// The extent that the next write may continue.
    private var open: PartialOffer.Extent?
    /// The records that are not in the file yet.
    private var unwritten: [UInt8] = []
    private let files: any FileSystem
    private let path: String

    /// - Parameter offer: the offer of the partial that the ingest resumes.
    init(_ offer: PartialOffer?, at path: String, in files: any FileSystem) {
        (self.offer, self.path, self.files) = (offer, path, files)
    }

    /// Starts to record bytes under a label, which also replaces that of the earlier bytes. Blocks.
    mutating func begin(_ empty: PartialOffer) {
        closeExtent()
        var offer = offer.flatMap { $0.size == empty.size ? $0 : nil } ?? empty
        offer.label = empty.label
        (self.offer, end, unwritten) = (offer, 0, offer.encoded)
        // A new file ensures that a power cut cannot leave the previous label above later records.
        do throws(FileError) { try files.unlink(path) } catch { if !error.isNotFound { end = nil } }
        flush()
    }

    /// Adds bytes that have been written to the partial. Blocks.
    mutating func record(_ bytes: UnsafeRawBufferPointer, at offset: Int64) {
        guard end != nil else { return }
        var start = offset
        while start < offset + Int64(bytes.count) {
            let block = PartialOffer.block(at: start)
            let stop = min(block.upperBound, offset + Int64(bytes.count))
            if open?.range.upperBound != start { closeExtent() }
            let part = UnsafeRawBufferPointer(rebasing: bytes[Int(start - offset)..<Int(stop - offset)])
            open = PartialOffer.Extent(
                range: (open?.range.lowerBound ?? start)..<stop,
                checksum: CRC32.update(open?.checksum ?? 0, part))
            if stop == block.upperBound { closeExtent() }
            start = stop
        }
        flush()
    }

    /// Writes the last extent. Blocks.
    mutating func finish() {
        closeExtent()
        flush()
    }

    private mutating func closeExtent() {
        guard let extent = open.take() else { return }
        offer?.add(extent)
        unwritten += PartialOffer.record(extent)
    }

    /// After a failure, no more bytes are recorded. The download itself does not depend on this file.
    private mutating func flush() {
        defer { unwritten = [] }
        guard let start = end, !unwritten.isEmpty else { return }
        do throws(FileError) {
            try files.write(unwritten, to: files.open(path, .create), at: start)
            end = start + Int64(unwritten.count)
        } catch {
            end = nil
        }
    }
}

extension Ingest {
    /// Lets peers read the bytes that are written from now on, if the ingest is parked or interrupted by a crash.
    /// Call it again before writing bytes with another visibility. It has no effect unless the digest and the size
    /// are known.
    package func offer(as label: PartialOffer.Label) {
        guard let expected, let size, size > Self.smallestKept else { return }
        writing.submit {
            guard self.state.withLock({ $0.phase == .open }) else { return }
            self.offerLog.withLock { $0.begin(PartialOffer(expected, size: size, label)) }
        }
    }

    /// Waits for the pending writes, and returns the offer of all recorded bytes.
    func finishOffer() async -> PartialOffer? {
        writing.submit { self.offerLog.withLock { $0.finish() } }
        await writing.drained()
        return offerLog.withLock { $0.offer }
    }
}
