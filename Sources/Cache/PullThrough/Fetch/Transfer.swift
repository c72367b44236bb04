import ChunkStore
import FetchPlanning
import NIOCore
import PeerExchange
import Support
import Upstream

/// Performs the steps of a download's plan: writes bytes from peers and sources into the store, then
/// publishes the body.
struct Transfer {
    private let download: Download
    private let feed: VerifierFeed
    /// The body's size as known when the readers were admitted.
    private var total: Int64?
    private var ingest: Ingest?
    private var relay: Relay?
    /// The relayed bytes, held for a neighbor.
    private var unstored: UnstoredBody?
    /// The reason why the disk accepts no more writes.
    private var refusal = StoreError.noSpace
    private var nodes: (any PeerBody)?
    /// The response of the last source tried, and its bytes that are not processed yet.
    private var answer: UpstreamResponse?
    private var pending: ByteBuffer?
    private var metered: MeteredResponse?
    /// The requested end of that response, if it only fills a gap.
    private var gapEnd: Int64?
    /// The source that was unreachable in the last attempt to resume.
    private var unreachable: (source: Int, failure: UpstreamFailure)?
    /// The current origin of the bytes.
    private var trafficSource = Origin.upstream("")
    /// Held while bytes come from outside the zone, so that peers wait for this node.
    private var lease: (any PeerLease)?

    /// - Parameter remains: the partial download left by an earlier transfer.
    init(_ download: Download, _ feed: VerifierFeed, _ remains: Ingest?) {
        (self.download, self.feed, ingest) = (download, feed, remains)
        if remains != nil { download.contributors.add("an earlier transfer") }
    }

    private var coordinator: FetchCoordinator { download.coordinator }
    private var request: FetchRequest { download.request }

    mutating func run() async throws {
        defer {
            relinquish()
            unstored?.release()
        }
        var event = PullPlan.Event.start(contiguousEnd: ingest?.contiguousEnd, size: ingest?.size)
        while true {
            switch download.next(event) {
            case .askNodes(let localZoneFailed): event = await askNodes(localZoneFailed)
            case .fetchFromNodes where relay != nil: event = try await relayFromNodes()
            case .fetchFromNodes: event = await fetchFromNodes()
            case .ask(let attempt): event = await open(attempt)
            case .begin(let size): event = try await begin(size)
            case .compare(let end): event = try await compare(upTo: end)
            case .read(let range): event = try await read(range)
            case .switchToRelay(let offset):
                try await switchToRelay(from: offset)
                event = .done
            case .drop:
                download.state.withLock { $0.ingest = nil }
                await ingest.take()?.abandon()
                event = .done
            case .waitForSlot(let pause):
                relinquish()
                lease = nil
                fallthrough
            case .wait(let pause):
                // The download's own task is never canceled.
                try? await Task.sleep(for: pause)
                event = .done
            case .waitForDemand(let timeout):
                relinquish()
                event = await download.waitForDemand(for: timeout) ? .done : .timedOut
            case .finish(let size): return try await finish(size)
            case .giveUp(let end): throw failure(end)
            }
        }
    }

    /// Closes the current response.
    private mutating func relinquish() {
        answer?.body.cancel()
        (answer, pending, gapEnd, metered) = (nil, nil, nil, nil)
    }

    private func failure(_ end: PullPlan.End) -> FetchFailure {
        switch end {
        case .failed(let failure): return FetchFailure(failure)
        case .busy(let failure): return failure == .cancelled ? .cancelled : .holdersBusy(failure)
        case .unwanted: return .cancelled
        case .contradicted(let source, let offset):
            download.suspect()
            let other = request.sources[source].member.name
            return .bytesDiffer(
                first: download.contributors.names.last { $0 != other } ?? "an earlier response",
                second: other,
                at: offset)
        }
    }

    // MARK: nodes

    private mutating func askNodes(_ localZoneFailed: Bool) async -> PullPlan.Event {
        relinquish()
        // Release the lease before requesting a new one. The owner would take a later release for the end of
        // the new lease.
        lease = nil
        guard let peers = coordinator.peers, let wanted = request.peers else {
            return .notOffered(isLeased: false)
        }
        var search = download.search(having: ingest)
        search.localZoneFailed = localZoneFailed
        let choice = await peers.choose(
            for: wanted, search,
            leaseTimeout: download.layer?.firstByteTimeout ?? .zero)
        switch choice {
        case .peers(let body, let lease) where request.admits(body.metadata):
            (nodes, trafficSource, self.lease) = (body, body.peer.origin, lease)
            return .offered(size: body.metadata.size, digest: body.metadata.digest, isLeased: lease != nil)
        case .peers(_, let lease):
            self.lease = lease
            return .notOffered(isLeased: lease != nil)
        case .upstream(let lease, let isBusy, let passesHolders):
            self.lease = lease
            return passesHolders
                ? .passedOver(isLeased: lease != nil) : .notOffered(isLeased: lease != nil, isBusy: isBusy)
        }
    }

    private mutating func fetchFromNodes() async -> PullPlan.Event {
        guard let nodes, let ingest else { return .stopped(contiguousEnd: 0, gained: false) }
        download.note(isPrivate: request.isPrivate(nodes.metadata))
        let before = ingest.presentCount
        let download = download
        let running = Task {
            if let holder = nodes.remoteHolder, let size = nodes.metadata.size {
                try ingest.setSize(size)
                try await download.layer?.fill(
                    ingest, digest: nodes.metadata.digest, size: size, isPublic: !download.isPrivate,
                    from: holder)
                if ingest.presentCount == size { return }
            }
            try await ArrivingBytes.$current.withValue(download.arriving) {
                try await nodes.run(into: ingest, reading: { download.lowestPosition })
            }
        }
        download.state.withLock { state in
            state.whenLonely = { if download.isAbandoned(at: ingest.presentCount) { running.cancel() } }
        }
        // A peer that made a request a moment ago counts as a reader, so check periodically whether it has
        // returned.
        let watching = Task {
            await PeriodicTask.run(every: Download.peerTimeout, starting: .afterInterval) {
                if download.isAbandoned(at: ingest.presentCount) { running.cancel() }
            }
        }
        defer { watching.cancel() }
        let challenge = ServerChallenge(to: nodes, in: download).map { challenge in
            Task {
                let isOutpaced = await challenge.wait { ingest.presentCount + download.arriving.count }
                if isOutpaced { running.cancel() }
                return isOutpaced
            }
        }
        let result = await running.result
        challenge?.cancel()
        var (isBusy, isOutpaced) = (false, false)
        // Only a canceled transfer waits for the challenge, which may be in the middle of a trial.
        if running.isCancelled { isOutpaced = await challenge?.value ?? false }
        if case .failure(let failure) = result, !isOutpaced {
            if let error = failure as? StoreError, error.isRefusedWrite, canRelayFromNodes {
                refusal = error
                download.state.withLock { $0.whenLonely = nil }
                if ingest.presentCount > before { download.contributors.add(trafficSource.text) }
                return .refusedFromNodes(contiguousEnd: ingest.contiguousEnd)
            }
            isBusy = failure as? PeerTransferFailure == .busy
            coordinator.logger.notice(
                "failed to fetch \(request.name) at byte \(ingest.contiguousEnd): \(nodes.peer): \(failure)")
        }
        download.state.withLock { $0.whenLonely = nil }
        let gained = ingest.presentCount > before
        // A peer that sent nothing must not be penalized for bytes from others.
        if gained { download.contributors.add(trafficSource.text) }
        if isOutpaced {
            return .outpaced(
                contiguousEnd: ingest.contiguousEnd, gained: gained, areRemote: nodes.remoteHolder != nil)
        }
        return .stopped(contiguousEnd: ingest.contiguousEnd, gained: gained, isBusy: isBusy)
    }

    private var canRelayFromNodes: Bool {
        request.isRead && download.state.withLock { $0.plan.isFromNodes }
            && nodes?.orderedReader(from: 0) != nil
            && coordinator.badlyRelayed.withLock { $0.value(for: request.name, now: .now) == nil }
    }

    /// Relays the rest of the body from the peers.
    private mutating func relayFromNodes() async throws -> PullPlan.Event {
        let start = download.state.withLock { $0.plan.offset }
        guard let nodes, var reader = nodes.orderedReader(from: start) else {
            return .stopped(contiguousEnd: start, gained: false)
        }
        download.note(isPrivate: request.isPrivate(nodes.metadata))
        // No source can continue a body without a digest, so a small one is passed on only once it is complete.
        let isWithheld = request.expected == nil && total ?? .max <= UnstoredContent.wholeLimit
        var (offset, received) = (start, ByteBuffer())
        do {
            while let bytes = try await reader.next() {
                received.writeBytes(bytes)
                if isWithheld, offset + Int64(received.readableBytes) != total { continue }
                download.contributors.add(trafficSource.text)
                try await pass(received, at: offset)
                (offset, received) = (offset + Int64(received.readableBytes), ByteBuffer())
            }
        } catch let failure as PeerTransferFailure {
            coordinator.logger.notice(
                "failed to fetch \(request.name) at byte \(offset): \(nodes.peer): \(failure)")
        }
        return .stopped(contiguousEnd: offset, gained: offset > start)
    }

    // MARK: sources

    private mutating func open(_ attempt: SourcePlan.Attempt) async -> PullPlan.Event {
        relinquish()
        let source = request.sources[attempt.source].member
        // Do not download the whole body again just because the source recovers at this moment.
        if let unreachable = unreachable.take(), attempt.from == 0, unreachable.source == attempt.source {
            return .failed(unreachable.failure)
        }
        if let received = ReceivedParts(of: download, ingest, before: attempt) {
            if let rest = await received.pieceRemainder() { return await open(rest, at: source) }
            gapEnd = received.gapEnd
        }
        let asked = ContinuousClock.now
        do throws(UpstreamFailure) {
            let answer =
                attempt.comparesBeginning
                ? try await proceed(at: source, from: attempt.from)
                : try await source.rest(
                    from: attempt.from, to: attempt.to ?? gapEnd, validator: attempt.validator,
                    isGap: gapEnd != nil)
            (self.answer, trafficSource) = (answer, .upstream(source.name))
            metered = MeteredResponse(of: source.name, asked: asked, in: download)
            if answer.metadata.isPublic != nil {
                download.state.withLock { $0.plan.note(node: attempt.source) }
            }
            return .answered(
                offset: answer.metadata.offset, total: answer.metadata.total,
                validator: answer.metadata.validator)
        } catch {
            if error.isNobodyThere { coordinator.meter.forgetRate(of: .server(source.name)) }
            if request.expected == nil, attempt.from > 0, error.isNobodyThere {
                unreachable = (attempt.source, error)
            }
            return .failed(error)
        }
    }

    /// Requests the rest of the body from a node that has the same prefix, or else the whole body.
    private func proceed(
        at source: any BodySource, from offset: Int64
    ) async throws(UpstreamFailure) -> UpstreamResponse {
        guard let ingest,
            let beginning = try? await BodyPrefix(offset, read: { try await ingest.read($0) })
        else { return try await source.rest(from: 0, to: nil, validator: nil) }
        let answer = try await source.rest(from: offset, to: nil, validator: beginning.tag)
        guard answer.metadata.offset > 0 else { return answer }
        guard answer.metadata.validator == beginning.tag else {
            // The source returns ranges regardless of the condition.
            answer.body.cancel()
            return try await source.rest(from: 0, to: nil, validator: nil)
        }
        var metadata = answer.metadata
        metadata.validator = nil
        return UpstreamResponse(metadata: metadata, body: answer.body)
    }

    /// Completes a partial piece.
    private mutating func open(_ rest: PieceRemainder, at source: any BodySource) async -> PullPlan.Event {
        do throws(UpstreamFailure) {
            let answer = try await rest.open(at: source)
            gapEnd = rest.end
            (self.answer, trafficSource) = (answer, .upstream(source.name))
            return .answered(offset: answer.metadata.offset, total: answer.metadata.total)
        } catch {
            rest.cancel()
            return .failed(error)
        }
    }

    /// Compares the response with the bytes already received.
    private mutating func compare(upTo end: Int64) async throws -> PullPlan.Event {
        guard let answer, let ingest else { return .differs }
        var position: Int64 = 0
        while position < end {
            let next: ByteBuffer?
            do throws(UpstreamFailure) { next = try await answer.body.next() } catch { return .failed(error) }
            guard var bytes = next else { return .differs }
            let count = min(Int64(bytes.readableBytes), end - position)
            let cached = try await ingest.read(position..<position + count)
            guard let part = bytes.readSlice(length: Int(count)), part.readableBytesView.elementsEqual(cached)
            else { return .differs }
            position += count
            pending = bytes.readableBytes > 0 ? bytes : nil
        }
        return .answered(offset: end, total: answer.metadata.total, validator: answer.metadata.validator)
    }

    /// Reads the next bytes of the response and stores or relays them.
    private mutating func read(_ range: Range<Int64>) async throws -> PullPlan.Event {
        let offset = range.lowerBound
        guard let answer else { return .ended }
        do throws(UpstreamFailure) {
            if pending == nil {
                pending = try await answer.body.next()
                if let pending { metered?.received(pending.readableBytes, isPaced: relay != nil) }
            }
            if let pending, offset + Int64(pending.readableBytes) > range.upperBound {
                throw .tooLong(upstream: trafficSource.text, limit: range.upperBound)
            }
            if pending == nil, offset == gapEnd { return .filledGap(present: present(from: offset)) }
            if pending == nil, let total, offset < total {
                throw .cutShort(upstream: trafficSource.text, received: offset, expected: total)
            }
        } catch {
            coordinator.logger.notice("failed to fetch \(request.name) at byte \(offset): \(error)")
            return .failed(error)
        }
        guard let bytes = pending else { return .ended }
        download.note(isPrivate: answer.metadata.authenticated)
        download.contributors.add(trafficSource.text)
        guard try await isSame(bytes, at: offset) else { return .differs }
        if relay != nil {
            try await pass(bytes, at: offset)
        } else {
            do { try await ingest?.write(BufferSource(buffer: bytes), at: offset) } catch let error
                as StoreError
                where error.isRefusedWrite
            {
                refusal = error
                return .refused
            }
        }
        pending = nil
        let end = offset + Int64(bytes.readableBytes)
        let lostLease = lease?.isLost ?? false
        if lostLease { lease = nil }
        return .received(end: end, present: present(from: end), lostLease: lostLease)
    }

    /// Returns the end of the contiguous bytes from `offset`, whichever request fetched them.
    private func present(from offset: Int64) -> Int64 {
        guard relay == nil, let ingest, ingest.presentCount > offset else { return offset }
        return ingest.present.first { $0.contains(offset) }?.upperBound ?? offset
    }

    /// Returns whether a source's bytes match those already stored at the same offsets, for a body without a
    /// digest. The stored bytes came from peers, or from range requests that may have read an earlier
    /// version.
    private func isSame(_ bytes: ByteBuffer, at offset: Int64) async throws -> Bool {
        guard request.expected == nil, let ingest, ingest.presentCount > offset else { return true }
        let range = offset..<offset + Int64(bytes.readableBytes)
        for cached in ingest.present where cached.overlaps(range) {
            let both = cached.clamped(to: range)
            let start = bytes.readerIndex + Int(both.lowerBound - range.lowerBound)
            let part = bytes.viewBytes(at: start, length: both.count)
            guard try await part?.elementsEqual(ingest.read(both)) == true else { return false }
        }
        return true
    }

    // MARK: the store

    private mutating func begin(_ size: Int64?) async throws -> PullPlan.Event {
        total = size
        do {
            if let ingest {
                if let size { try ingest.setSize(size) }
            } else {
                ingest = try await coordinator.store.beginIngest(
                    expected: request.expected, size: size, observer: feed)
            }
        } catch let error as StoreError where error.isRefusedWrite {
            refusal = error
            return canRelayFromNodes ? .refusedFromNodes(contiguousEnd: 0) : .refused
        }
        admitReaders()
        return .done
    }

    private func admitReaders() {
        let authenticated =
            answer?.metadata.authenticated ?? nodes.map { request.isPrivate($0.metadata) } ?? true
        let isPrivate = (request.access ?? (authenticated ? .private : .public)) == .private
        download.state.withLock { [ingest] state in
            (state.ingest, state.isPrivate) = (ingest, isPrivate)
        }
        let head = BodyHead(total: total, source: trafficSource, isPrivate: isPrivate)
        download.head.fulfil(.success(.streaming(head)))
    }

    /// Switches to the relay. Bytes in the file remain readable, and the rest passes through memory.
    private mutating func switchToRelay(from offset: Int64) async throws {
        // Peers must not wait for this node unless it hands the body over.
        let lease = self.lease.take()
        try await feed.detach(catchingUpWith: ingest, upTo: offset)
        // Bytes that may be the end of the body go through the relay, which withholds them.
        let base = max(0, offset - Holdback.limit)
        let tail = offset > 0 ? try await ingest?.read(base..<offset) : nil
        let relay = download.state.withLock { state in
            let relay = Relay(base: base, readers: state.readers.mapValues { _ in base })
            state.relay = relay
            return relay
        }
        self.relay = relay
        if download.head.current == nil { admitReaders() }
        if let tail { try await relay.push(ByteBuffer(bytes: tail)) }
        download.relayed.fulfil(())
        await beginHandover(at: offset, lease: lease)
        ingest?.fail(refusal)
        // A request that is too late to join the relay need not wait for its slowest reader.
        download.ended.fulfil(())
        coordinator.logCacheFailure(request.name, because: refusal)
    }

    /// Starts to hold a body that enters the zone for a neighbor.
    private mutating func beginHandover(at offset: Int64, lease: (any PeerLease)?) async {
        guard request.isRead, !download.state.withLock({ $0.plan.isFromNodes }) || nodes?.remoteHolder != nil
        else { return }
        var known: Reference?
        if let digest = request.expected, let total, !request.isStated {
            known = reference(digest, size: total, VerificationResult(.verified))
        }
        unstored = await coordinator.unstored.begin(
            request.name, size: total, reference: known, stored: ingest?.slice(0..<offset), lease: lease)
    }

    /// Passes relayed bytes to the verifier, the readers and the neighbor that takes the body.
    private mutating func pass(_ bytes: ByteBuffer, at offset: Int64) async throws {
        // Bytes that needed credentials must not follow an offer of public content.
        if download.isPrivate, unstored?.references.first?.access == .public { unstored.take()?.release() }
        try await feed.feed(bytes, at: offset)
        try await relay?.push(bytes)
        if let body = unstored, await !coordinator.unstored.append(bytes.readableBytesView, to: body) {
            unstored = nil
        }
    }

    // MARK: the end

    /// Verifies the body, releases its last bytes to the readers, then publishes it.
    private mutating func finish(_ size: Int64) async throws {
        relinquish()
        guard relay == nil, let ingest else { return try await finishRelay(size) }
        ingest.markEnd(at: size)
        let digest = try await seal(ingest)
        let verdict = try await verdict(size: size, file: ingest.slice(0..<size))
        download.succeed(size: size)
        if request.expected != nil || verdict.verification != .unverified {
            await download.judgeSuspected(by: ingest)
        }
        let reference = reference(digest, size: size, verdict)
        if request.isStated, await !mayKeepStated() { return await ingest.abandon() }
        do {
            let names = download.state.withLock { $0.otherNames }
            if request.expected == nil { coordinator.notePublished(download.transferID, as: digest) }
            // A build downloads many module zips in a row, and does not wait for their commits. A prefetch does.
            let isGrouped = request.expected == nil && download.flow.priority == .client
            _ = try await coordinator.publish(ingest, reference, names: names, verdict, isGrouped: isGrouped)
            request.stored(reference)
        } catch {
            // The readers have a verified body. Only the next request must fetch it again.
            coordinator.logCacheFailure(request.name, because: error)
            await ingest.abandon()
        }
    }

    /// Whether a body that only peers vouch for may be stored. The upstream may have recovered in the meantime.
    private func mayKeepStated() async -> Bool {
        do { return try await coordinator.store.reference(request.name)?.isFromPeers ?? true } catch {
            return false
        }
    }

    private mutating func finishRelay(_ size: Int64) async throws {
        let verdict: VerificationResult
        do {
            if let expected = request.expected, let found = feed.digest, found != expected {
                throw await download.wrong(found, signer: nodes?.peer, in: nil)
            }
            verdict = try await feed.verifier.conclude(size: size, source: trafficSource, file: feed.file)
        } catch {
            if download.state.withLock({ $0.plan.hasNodesBytes }) {
                coordinator.badlyRelayed.withLock {
                    $0.set((), for: request.name, until: .now + .seconds(600))
                }
            }
            throw error
        }
        if verdict.verification != .unverified, let digest = feed.digest, let body = unstored.take() {
            body.complete()
            if body.references.isEmpty {
                coordinator.unstored.offer(body, as: [reference(digest, size: size, verdict)])
            }
            await body.waitForNeighbor()
        }
        download.succeed(size: size)
    }

    private func reference(_ digest: Digest, size: Int64, _ verdict: VerificationResult) -> Reference {
        let now = coordinator.clock.now
        return Reference(
            name: request.name, digest: digest, size: size, learned: request.learned ?? now, checked: now,
            origin: trafficSource,
            validator: download.state.withLock { $0.plan.validator }, contentType: request.contentType,
            verified: verdict.verification, access: download.isPrivate ? .private : .public, h1: verdict.h1)
    }

    private func seal(_ ingest: Ingest) async throws -> Digest {
        do {
            return try await ingest.seal().0
        } catch StoreError.digestMismatch(_, let found) {
            throw await download.wrong(found, signer: nodes?.peer, in: ingest)
        }
    }

    private func verdict(size: Int64, file: FileSlice) async throws -> VerificationResult {
        do {
            return try await feed.verifier.conclude(size: size, source: trafficSource, file: file)
        } catch let failure as FetchFailure {
            if case .mismatch(let what) = failure { await download.penalizeSigner(nodes?.peer, what) }
            throw failure
        }
    }
}

extension Ingest {
    /// The end of the contiguous prefix that starts at offset 0.
    package var contiguousEnd: Int64 { present.first.map { $0.lowerBound == 0 ? $0.upperBound : 0 } ?? 0 }
}
