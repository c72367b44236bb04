import ChunkStore
import NIOCore
import Support
import Synchronization

/// Takes the bytes of a download from its supplies. It stores them, or passes them on through a `Relay` once the disk
/// accepts no more writes.
package final class DownloadSink: Sendable {
    /// The server or the peers that currently supply the bytes.
    struct Sender: Sendable {
        var origin = Origin.upstream("")
        /// Whether the bytes required credentials.
        var isPrivate = true
        /// Whether its supplies also write beyond the contiguous prefix.
        var writesAnywhere = false
        /// Whether its bytes may be passed on without being stored.
        var mayRelay = true
        var isInZone = false
    }

    /// The supplied bytes differ from those that the download has at the same offsets.
    struct BytesDiffer: Error {}

    struct State {
        var sender = Sender()
        /// The end of the bytes that have been received in order.
        var end: Int64 = 0
        /// The position and the number of bytes when the sender began.
        var start: (position: Int64, count: Int64) = (0, 0)
        /// The bytes that a delta has added since then.
        var rebuilt: Int64 = 0
        var isWriting = false
        /// The body's size as known when the readers were admitted.
        var total: Int64?
        /// The relayed bytes, held for a neighbor.
        var unstored: UnstoredBody?
    }

    let download: Download
    let feed: VerifierFeed
    let state = Mutex(State())
    /// Orders the writes of a delta and of plain bytes, and the change to the relay.
    private let writing = AsyncMutex()

    init(of download: Download, feed: VerifierFeed) {
        self.download = download
        self.feed = feed
    }

    var request: FetchRequest { download.request }
    var coordinator: FetchCoordinator { download.coordinator }
    var sender: Sender { state.withLock { $0.sender } }
    var total: Int64? { state.withLock { $0.total } }

    /// The file, into which bytes may be written in any order; nil while the bytes are only passed on.
    package var file: Ingest? { download.state.withLock { $0.relay == nil ? $0.ingest : nil } }

    /// The offset of the next byte for a supply that delivers in order.
    package var position: Int64 {
        let (end, writesAnywhere) = state.withLock { ($0.end, $0.sender.writesAnywhere) }
        return writesAnywhere ? file?.contiguousEnd ?? end : end
    }

    /// The bytes that the download has from the current sender's point of view.
    private var count: Int64 { sender.writesAnywhere ? file?.presentCount ?? position : position }

    var extent: SinkExtent {
        let end = position
        let start = state.withLock { $0.start }
        var present = end
        if let file, file.presentCount > end {
            present = file.present.first { $0.contains(end) }?.upperBound ?? end
        }
        return SinkExtent(end: end, present: present, hasGained: end > start.position || count > start.count)
    }

    /// Adds the sink's progress to measurements.
    func describe(in measured: inout Measurements) {
        let file = file
        measured.received = count + (sender.writesAnywhere && file != nil ? download.arriving.count : 0)
        state.withLock { state in
            measured.initial = state.start.count
            measured.rebuilt = state.rebuilt
            measured.isWriting = state.isWriting
        }
        if file?.isWriting == true { measured.isWriting = true }
    }

    /// Prepares for the bytes of a sender, which begin at `offset`.
    func expect(_ sender: Sender, from offset: Int64) {
        state.withLock { state in
            state.sender = sender
            state.end = offset
            state.rebuilt = 0
        }
        let start = (position, count)
        state.withLock { $0.start = start }
    }

    // MARK: beginning

    /// Allocates space for the body, and admits the readers.
    /// - Returns: false if the disk accepts no writes, and the sender's bytes cannot be passed on.
    func begin(size: Int64?, from sender: Sender, at offset: Int64) async throws -> Bool {
        expect(sender, from: offset)
        state.withLock { $0.total = size }
        if download.window != nil {
            _ = download.openRelay(at: offset)
            admitReaders(to: nil)
            return true
        }
        if await reserveForPassing(size: size) {
            try await inTurn { [self] in try await switchToRelay(from: position, because: nil) }
            return true
        }
        download.lease.current?.offer(size: size)
        do {
            var ingest = file
            if let size { try ingest?.setSize(size) }
            if ingest == nil {
                ingest = try await coordinator.store.beginIngest(
                    expected: request.expected, size: size, observer: feed)
            }
            admitReaders(to: ingest)
        } catch let error as StoreError where error.isRefusedWrite {
            guard sender.mayRelay else { return false }
            try await stopStoring(because: error)
        }
        return true
    }

    /// Returns whether a neighbor's layer is passed on instead of stored. The download then takes no further readers,
    /// because the slowest would hold up the others.
    private func reserveForPassing(size: Int64?) async -> Bool {
        let sender = sender
        guard sender.isInZone, sender.mayRelay, file == nil, download.relay == nil, let size,
            size > Holdback.limit, let digest = request.expected,
            await coordinator.unstored.isSurplus(digest, size: size, name: request.name)
        else { return false }
        return download.state.withLock { state in
            guard state.readers.count == 1, state.clients.count == 1, state.peers.isEmpty,
                state.plan.body.firstByte == 0, state.plan.body.firstCount ?? size >= size
            else { return false }
            state.isClosed = true
            return true
        }
    }

    private func admitReaders(to ingest: Ingest?) {
        let sender = sender
        let isPrivate = (request.access ?? (sender.isPrivate ? .private : .public)) == .private
        download.state.withLock { state in
            state.ingest = ingest
            state.isPrivate = isPrivate
        }
        download.offerBytes()
        download.head.fulfil(
            .success(.streaming(BodyHead(total: total, source: sender.origin, isPrivate: isPrivate))))
    }

    // MARK: writing

    /// Appends bytes that begin at or before `position`, and skips those that the sink has.
    /// - Parameters:
    ///   - contributors: the names of the peers that sent the bytes, if they differ from the sender's.
    ///   - isRebuilt: whether the bytes come from a delta.
    /// - Throws: `BytesDiffer`; `FetchFailure.cancelled` if passed-on bytes have no reader; an error of the store.
    package func append(
        _ bytes: ByteBuffer, at offset: Int64, from contributors: [String]? = nil, isRebuilt: Bool = false
    ) async throws {
        try await inTurn { [self] in
            let start = position
            let end = min(offset + Int64(bytes.readableBytes), download.window?.upperBound ?? .max)
            guard start < end else { return }
            guard offset <= start,
                let new = bytes.getSlice(
                    at: bytes.readerIndex + Int(start - offset), length: Int(end - start))
            else { throw FetchFailure.store("bytes for offset \(offset) arrived before those for \(start)") }
            let sender = sender
            download.note(isPrivate: sender.isPrivate)
            for name in contributors ?? [sender.origin.text] { download.contributors.add(name) }
            let rebuilt = isRebuilt ? countMissing(start..<end) : 0
            state.withLock { $0.isWriting = true }
            defer { state.withLock { $0.isWriting = false } }
            try await write(new, at: start)
            state.withLock { state in
                state.end = end
                state.rebuilt += rebuilt
            }
            download.handle(.received(extent))
        }
    }

    /// Stores bytes of a range that is fetched with a separate request.
    func write(_ bytes: ByteBuffer, at offset: Int64, of range: Range<Int64>) async throws {
        guard let file else { throw FetchFailure.notCached }
        try await Task { try await file.write(BufferSource(buffer: bytes), at: offset) }.value
        download.handle(.rangeReceived(range, end: offset + Int64(bytes.readableBytes)))
    }

    /// Runs a write after the earlier ones. Stopping a supply must not cancel it: the store would take that for a lack of
    /// space, and a change to the relay would stay incomplete.
    private func inTurn(_ write: @escaping @Sendable () async throws -> Void) async throws {
        try await Task { try await writing.locked(write) }.value
    }

    private func countMissing(_ range: Range<Int64>) -> Int64 {
        let present = sender.writesAnywhere ? file?.present ?? [] : []
        return Int64(present.reduce(range.count) { $0 - $1.clamped(to: range).count })
    }

    private func write(_ bytes: ByteBuffer, at offset: Int64) async throws {
        guard try await isSame(bytes, at: offset) else { throw BytesDiffer() }
        if let file {
            do {
                return try await file.write(BufferSource(buffer: bytes), at: offset)
            } catch let error as StoreError where error.isRefusedWrite && sender.mayRelay {
                try await switchToRelay(from: offset, because: error)
            }
        }
        try await pass(bytes, at: offset)
    }

    /// Returns whether a server's bytes match those already stored at the same offsets, for a body without a
    /// digest. The stored bytes came from peers, or from range requests that may have read an earlier version.
    private func isSame(_ bytes: ByteBuffer, at offset: Int64) async throws -> Bool {
        guard request.expected == nil, !sender.writesAnywhere, let ingest = download.ingest,
            ingest.presentCount > offset
        else { return true }
        let range = offset..<offset + Int64(bytes.readableBytes)
        for cached in ingest.present where cached.overlaps(range) {
            let both = cached.clamped(to: range)
            let start = bytes.readerIndex + Int(both.lowerBound - range.lowerBound)
            let part = bytes.viewBytes(at: start, length: both.count)
            guard try await part?.elementsEqual(ingest.read(both)) == true else { return false }
        }
        return true
    }

    // MARK: passing on

    /// Passes all further bytes on, after a write to `file` was refused.
    /// - Throws: the refusal, if the sender's bytes cannot be passed on.
    func stopStoring(because refusal: StoreError) async throws {
        guard sender.mayRelay else { throw refusal }
        try await inTurn { [self] in
            if download.relay == nil { try await switchToRelay(from: position, because: refusal) }
        }
    }

    /// Bytes in the file remain readable, and the rest passes through memory.
    /// - Parameter refusal: nil if the body is not worth storing.
    private func switchToRelay(from offset: Int64, because refusal: StoreError?) async throws {
        let ingest = download.ingest
        // Peers must not wait for this node unless it hands the body over.
        let lease = download.lease.take()
        lease?.offer(size: nil)
        download.handle(.storeRefused)
        try await feed.detach(catchingUpWith: ingest, upTo: offset)
        // Bytes that may be the end of the body go through the relay, which withholds them.
        let base = max(0, offset - Holdback.limit)
        let tail = offset > 0 ? try await ingest?.read(base..<offset) : nil
        state.withLock { $0.end = offset }
        let relay = download.openRelay(at: base)
        if download.head.current == nil { admitReaders(to: ingest) }
        if let tail { try await relay.push(ByteBuffer(bytes: tail)) }
        download.settled.fulfil(())
        await beginHandover(of: ingest?.slice(0..<offset), lease: lease)
        if let refusal { ingest?.fail(refusal) }
        // A request that is too late to join the relay need not wait for its slowest reader.
        download.ended.fulfil(())
        if let refusal { coordinator.logCacheFailure(request.name, because: refusal) }
    }

    /// Starts to hold a body that enters the zone for a neighbor.
    private func beginHandover(of stored: FileSlice?, lease: (any PeerLease)?) async {
        guard request.isRead, !sender.isInZone, !download.isLazy else { return }
        var known: Reference?
        if let digest = request.expected, let total, !request.isStated {
            known = reference(digest, size: total, VerificationResult(.verified))
        }
        let unstored = await coordinator.unstored.begin(
            request.name, size: total, reference: known, stored: stored, lease: lease)
        state.withLock { $0.unstored = unstored }
    }

    /// Passes bytes to the verifier, the readers and the neighbor that takes the body.
    private func pass(_ bytes: ByteBuffer, at offset: Int64) async throws {
        // Bytes that needed credentials must not follow an offer of public content.
        if download.isPrivate, state.withLock({ $0.unstored })?.references.first?.access == .public {
            endHandover()
        }
        if download.window == nil { try await feed.feed(bytes, at: offset) }
        try await download.relay?.push(bytes)
        guard let body = state.withLock({ $0.unstored }) else { return }
        if await !coordinator.unstored.append(bytes.readableBytesView, to: body) {
            state.withLock { $0.unstored = nil }
        }
    }

    func endHandover() { state.withLock { $0.unstored.take() }?.release() }
}
