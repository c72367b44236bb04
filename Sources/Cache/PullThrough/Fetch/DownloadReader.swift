import ChunkStore
import HTTPFront
import NIOCore
import Support
import Synchronization

/// Reads one client's range of a download, in order and at the client's pace. The last bytes are withheld
/// until the body is verified. A range that would be complete before that gets no bytes of untrusted peers.
package final class DownloadReader: BodyProducer {
    private struct Location {
        var position: Int64
        /// Released early if the client disconnects.
        var subscription: Download.Subscription?
        /// The number of bytes to fetch next for this reader alone, if its range is open-ended.
        var stretch = DownloadReader.firstStretch
        /// Reads the rest of the range from a download of its own, because it cannot be verified.
        var successor: DownloadReader?
        /// The end of the bytes that will be read, if that is before the end of the range.
        var lastWanted = Int64.max
    }

    private enum Step {
        case send(BodyPart)
        case end
        /// The rest comes from a download of its own.
        case handOver(Download.Subscription, rest: Range<Int64>)
    }

    /// Clients that fetch a body in pieces request an open-ended range for each piece and then disconnect.
    private static let firstStretch: Int64 = 1 << 20
    /// How long a range waits for the verification of untrusted bytes before a trusted source is asked too.
    private static let verificationWait = Duration.seconds(2)

    private let download: Download
    private let head: BodyHead
    /// The end of the range; nil for the end of the body.
    private let end: Int64?
    private let start: Int64
    /// Whether the range extends to the end of the body.
    private let isOpen: Bool
    private let location: Mutex<Location>
    private let holdback: Holdback
    private let includesPrivate: Bool

    /// - Parameter includesPrivate: whether the client may keep reading if the rest turns out to be private.
    package init(
        _ subscription: Download.Subscription, head: BodyHead, range: Range<Int64>?, includesPrivate: Bool
    ) {
        download = subscription.download
        self.head = head
        self.includesPrivate = includesPrivate
        end = range?.upperBound ?? head.total
        start = range?.lowerBound ?? 0
        isOpen = range.map { $0.upperBound == head.total } ?? false
        // A range that is fetched alone is never verified.
        holdback = Holdback(total: download.window == nil ? head.total : .max)
        location = Mutex(Location(position: range?.lowerBound ?? 0, subscription: subscription))
        download.moved(subscription.id, to: start)
    }

    package func next() async throws -> BodyPart? {
        let (position, reader, successor) = location.withLock {
            ($0.position, $0.subscription?.id, $0.successor)
        }
        if let successor {
            // The other ranges of the response share the subscription, and must not hold up the relay either.
            if let reader, download.relay != nil { download.leave(reader) }
            return try await successor.next()
        }
        guard let reader, end.map({ position < $0 }) ?? true else {
            leave()
            return nil
        }
        // Indexing the layers that have just arrived would take CPU time from the rest of the pull.
        download.coordinator.store.postponeIndexing()
        // The ranges of one response share a subscription, and only one of them is read at a time.
        download.moved(reader, to: position)
        do {
            let part: BodyPart
            switch try await step(from: position, reader: reader) {
            case .send(let next): part = next
            case .end:
                leave()
                return nil
            case .handOver(let subscription, let rest):
                handOver(rest, to: subscription)
                return try await self.next()
            }
            guard includesPrivate || !download.isPrivate else { throw FetchFailure.cancelled }
            let reached = location.withLock { location in
                location.position += part.byteCount
                return location.position
            }
            download.moved(reader, to: reached)
            return part
        } catch {
            leave()
            throw error
        }
    }

    package func cancelled() {
        leave()
        location.withLock { $0.successor }?.cancelled()
    }

    /// Announces that only `count` bytes will be read, so that no more are fetched for this reader alone.
    package func expect(_ count: Int64) { location.withLock { $0.lastWanted = $0.position + count } }

    /// Unsubscribes on behalf of a peer that will request the next part shortly.
    package func pause() {
        download.handle(.peerAsked)
        cancelled()
    }

    private func leave() {
        // Released outside the lock, because ending a subscription may wake other tasks.
        let subscription = location.withLock { $0.subscription.take() }
        _ = subscription
    }

    /// Starts a download that passes only the rest of the range on, from a server or a trusted neighbor.
    /// - Returns: nil if the body has no digest, which alone shows that another request returns bytes of the same body.
    private func fetchAlone(_ range: Range<Int64>) -> (Download.Subscription, rest: Range<Int64>)? {
        guard download.request.expected != nil else { return nil }
        let wanted = max(range.lowerBound + 1, location.withLock { $0.lastWanted })
        let rest = range.lowerBound..<min(range.upperBound, wanted)
        return (download.coordinator.pass(rest, of: download, size: head.total), rest)
    }

    private func handOver(_ rest: Range<Int64>, to subscription: Download.Subscription) {
        let successor = DownloadReader(
            subscription, head: head, range: rest, includesPrivate: includesPrivate)
        let isCanceled = location.withLock { location in
            location.successor = successor
            return location.subscription == nil
        }
        if isCanceled { successor.cancelled() }
    }

    /// Returns the rest of the range if it would be complete before the body is verified, and may have untrusted bytes.
    private func untrustedRest(from position: Int64) -> Range<Int64>? {
        guard let end, let total = head.total, start > 0 || end < total, download.window == nil else {
            return nil
        }
        if case .success = download.proven.current { return nil }
        let endsEarly = end <= holdback.limit(contiguousEnd: total) || download.isLazy(beyond: start)
        return endsEarly && download.hasUntrustedBytes ? position..<end : nil
    }

    /// Waits until a trusted source agrees to send the rest, or else until the download has settled.
    /// - Returns: nil if the download's own state decides.
    private func avoidUntrustedBytes(in rest: Range<Int64>) async throws -> Step? {
        let download = download
        let clock = download.clock
        let missing = (head.total ?? 0) - (download.ingest?.presentCount ?? 0)
        if !download.isLazy, missing < download.coordinator.policy.finishLimit {
            try? await download.settled.value(until: clock.now + Self.verificationWait, clock: clock)
            try Task.checkCancellation()
        }
        if case .success = download.proven.current { return nil }
        if let (subscription, rest) = fetchAlone(rest) {
            let isOffered: @Sendable () async -> Bool = {
                (try? await subscription.download.opening(waitsForLink: false).get()) != nil
            }
            let isNeeded = try await firstResult(of: isOffered) {
                if case .success = try await download.proven.value() { false } else { await isOffered() }
            }
            if isNeeded { return .handOver(subscription, rest: rest) }
        }
        download.handle(.wantsAll)
        try await download.settled.value()
        _ = try download.proven.current?.get()
        return nil
    }

    private func step(from position: Int64, reader: UInt64) async throws -> Step {
        if download.window != nil { _ = try await download.head.value().get() }
        while true {
            let (ingest, relay) = download.state.withLock { ($0.ingest, $0.relay) }
            if let relay { return try await step(from: position, of: relay, reader: reader) }
            guard let ingest else { throw FetchFailure.cancelled }
            if let rest = untrustedRest(from: position) {
                if let step = try await avoidUntrustedBytes(in: rest) { return step }
                continue
            }
            switch download.proven.current {
            case .failure(let failure): throw failure
            case .success(let size):
                let limit = min(end ?? size, size)
                return position < limit ? .send(try await last(position..<limit, of: ingest)) : .end
            case nil: break
            }
            do {
                if let received = try await received(ingest, from: position) {
                    guard untrustedRest(from: position) == nil else { continue }
                    guard let range = download.confirmedPrefix(received, readFrom: start) else {
                        try await download.waitForConfirmation(of: position)
                        continue
                    }
                    if range.upperBound == end { return .send(try await last(range, of: ingest)) }
                    return .send(.file(ingest.slice(range)))
                }
                // Only the last bytes are missing, or the upstream body has ended: wait for the verification.
                try await download.settled.value()
            } catch let error as StoreError where error.isRefusedWrite {
                // The rest passes through memory as soon as the relay is set up.
                try await download.settled.value()
            } catch {
                if case .failure(let failure) = download.proven.current { throw failure }
                throw error
            }
        }
    }

    /// Returns a part at the end of what is read from the file. Its last bytes are sent only after confirming
    /// that the disk lost none of the earlier ones; otherwise a client could mistake a corrupt body for a
    /// complete one.
    private func last(_ range: Range<Int64>, of ingest: Ingest) async throws -> BodyPart {
        if ingest.isSafe { return .file(ingest.slice(range)) }
        let kept = range.upperBound - Holdback.limit
        if range.lowerBound < kept { return .file(ingest.slice(range.lowerBound..<kept)) }
        do {
            let bytes = try await FileBytes.onThread { try ingest.assuredBytes(range) }
            return .bytes(ByteBuffer(bytes: bytes))
        } catch {
            throw FetchFailure.store("the downloaded data is no longer intact on disk: \(error)")
        }
    }

    /// Waits for bytes that may be sent before verification. Returns nil if there are none.
    private func received(_ ingest: Ingest, from position: Int64) async throws -> Range<Int64>? {
        if let total = head.total {
            if start == 0, end == total, download.isLazy { download.handle(.wantsAll) }
            // A partially fetched body is never verified, so a range far beyond the contiguous prefix is sent
            // as it arrives.
            let bound = download.isLazy(beyond: start) ? total : holdback.limit(contiguousEnd: total)
            let limit = min(end ?? total, bound)
            guard position < limit else {
                download.handle(.wantsAll)
                return nil
            }
            let stretch = isOpen ? location.withLock { $0.stretch } : limit
            if download.bring(position..<min(limit, position + stretch)), isOpen {
                location.withLock { $0.stretch *= 2 }
            }
            let range = try await ingest.available(position..<limit)
            return range.isEmpty ? nil : range
        }
        let beyond = position + Holdback.limit
        let range = try await ingest.available(beyond..<Int64.max)
        return range.isEmpty ? nil : position..<range.upperBound - Holdback.limit
    }

    private func step(from position: Int64, of relay: Relay, reader: UInt64) async throws -> Step {
        if let ingest = download.ingest, position < relay.base, download.isSubscribed(reader),
            download.request.expected == nil || untrustedRest(from: position) == nil
        {
            let part = try await last(position..<min(end ?? .max, relay.base), of: ingest)
            return try await send(part, at: position, of: relay, reader: reader)
        }
        if let end, start > 0 || end != head.total, download.window == nil,
            !relay.isVerified(from: position, for: reader),
            let (subscription, rest) = fetchAlone(position..<end)
        {
            return .handOver(subscription, rest: rest)
        }
        if download.isLazy { download.handle(.wantsAll) }
        guard var bytes = try await relay.next(reader, from: position, holdback: holdback) else {
            return .end
        }
        if let end, Int64(bytes.readableBytes) > end - position {
            bytes.moveWriterIndex(to: bytes.readerIndex + Int(end - position))
        }
        return try await send(.bytes(bytes), at: position, of: relay, reader: reader)
    }

    /// Withholds the end of an untrusted range that cannot be fetched alone, and skips the rest of the body, so that the
    /// relay gets to its verification.
    private func send(_ part: BodyPart, at position: Int64, of relay: Relay, reader: UInt64) async throws
        -> Step
    {
        guard position + part.byteCount == end, untrustedRest(from: position) != nil else {
            return .send(part)
        }
        download.handle(.wantsAll)
        var skipped = max(position + part.byteCount, relay.base)
        while let bytes = try await relay.next(reader, from: skipped, holdback: holdback) {
            skipped += Int64(bytes.readableBytes)
        }
        return .send(part)
    }
}

extension FetchCoordinator {
    /// Returns a response with an in-flight body, or with the requested ranges of it.
    /// - Parameter includesPrivate: whether the client may keep reading if the rest turns out to be private.
    package func response(
        _ head: BodyHead, _ subscription: Download.Subscription, joined: Bool, headers: Headers,
        to request: Request,
        includesPrivate: Bool
    ) -> Response {
        let response = StoredBody.streamed(
            size: head.total, headers: headers, request: request, source: head.servedFrom(joined: joined),
            bring: subscription.bring
        ) { range in
            DownloadReader(subscription, head: head, range: range, includesPrivate: includesPrivate)
        }
        if response.status == .partialContent { metrics.earlyRanges.add() }
        return response
    }
}

extension BodyPart {
    package var byteCount: Int64 {
        switch self {
        case .bytes(let buffer): Int64(buffer.readableBytes)
        case .file(let slice): slice.count
        }
    }
}
