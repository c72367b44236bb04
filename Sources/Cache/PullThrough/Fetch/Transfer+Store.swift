import ChunkStore
import NIOCore
import PeerExchange
import Support

/// The steps that store or relay the bytes, and publish the body.
extension Transfer {
    mutating func begin(_ size: Int64?) async throws -> PullPlan.Event {
        total = size
        lease?.offer(size: size)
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
        download.offerBytes()
        let head = BodyHead(total: total, source: trafficSource, isPrivate: isPrivate)
        download.head.fulfil(.success(.streaming(head)))
    }

    /// Switches to the relay. Bytes in the file remain readable, and the rest passes through memory.
    mutating func switchToRelay(from offset: Int64) async throws {
        // Peers must not wait for this node unless it hands the body over.
        let lease = self.lease.take()
        lease?.offer(size: nil)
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
    mutating func pass(_ bytes: ByteBuffer, at offset: Int64) async throws {
        // Bytes that needed credentials must not follow an offer of public content.
        if download.isPrivate, unstored?.references.first?.access == .public { unstored.take()?.release() }
        try await feed.feed(bytes, at: offset)
        try await relay?.push(bytes)
        if let body = unstored, await !coordinator.unstored.append(bytes.readableBytesView, to: body) {
            unstored = nil
        }
    }

    /// Verifies the body, releases its last bytes to the readers, then publishes it.
    mutating func finish(_ size: Int64) async throws {
        relinquish()
        if let reduction = download.layer?.reduction { download.changeChoice { $0.reduction = reduction } }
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
