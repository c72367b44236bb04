import ChunkStore
import FetchPlanning
import Gossip
import NIOCore
import PeerExchange
import Support
import Upstream

/// The steps that fetch from peers.
extension Transfer {
    mutating func askNodes(_ localZoneFailed: Bool) async -> PullPlan.Event {
        relinquish()
        // Release the lease before requesting a new one. The owner would take a later release for the end of
        // the new lease.
        lease = nil
        guard let peers = coordinator.peers, let wanted = request.peers else {
            return .notOffered(isLeased: false)
        }
        _ = await findNewHolders()
        var search = download.search(having: ingest)
        search.localZoneFailed = localZoneFailed
        let (hasPassed, mayPass) = download.state.withLock { ($0.plan.hasPassedNodes, $0.plan.mayPassNodes) }
        // A node that has left slow peers follows no zone again, unless the faster source has failed.
        if hasPassed { search.leaseRequest = nil }
        if mayPass { search.leaseRequest?.abandoned = abandoned }
        let choice = await peers.choose(
            for: wanted, search,
            leaseTimeout: download.layer?.firstByteTimeout ?? .zero)
        switch choice {
        case .peers(let body, let lease) where request.admits(body.metadata):
            (nodes, trafficSource, self.lease) = (body, body.peer.origin, lease)
            if body.remoteHolder != nil { _ = await download.partials.find(for: download, having: ingest) }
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

    /// Returns whether gossip names a holder that it has not named before. It sends nothing.
    mutating func findNewHolders() async -> Bool {
        guard let peers = coordinator.peers, let wanted = request.peers else { return false }
        let before = knownHolders.count
        knownHolders.formUnion(await peers.holders(of: wanted.ask, for: 0).map(\.id))
        return knownHolders.count > before
    }

    /// Looks for new holders after a source has failed. If this node has just handed the body over, it waits up to
    /// a second for gossip to announce the copy: the neighbor has held no lease, so the owners may not know it.
    mutating func findLateHolders() async -> Bool {
        if await findNewHolders() { return true }
        let name = request.name
        guard knownHolders.isEmpty, relay == nil, !hasAwaitedCopy,
            coordinator.unstored.find(where: { $0.name == name }) != nil
        else { return false }
        hasAwaitedCopy = true
        for _ in 0..<40 {
            try? await Task.sleep(for: .milliseconds(25))
            if await findNewHolders() { return true }
        }
        return false
    }

    mutating func fetchFromNodes() async -> PullPlan.Event {
        guard let nodes, let ingest else { return .stopped(contiguousEnd: 0, gained: false) }
        download.note(isPrivate: request.isPrivate(nodes.metadata))
        let before = ingest.presentCount
        let download = download
        let received = { @Sendable in ingest.presentCount + download.arriving.count }
        let fetchPlain = { @Sendable in
            try await ArrivingBytes.$current.withValue(download.arriving) {
                try await nodes.run(into: ingest, reading: { download.lowestPosition })
            }
        }
        let running = Task {
            if nodes.remoteHolder != nil {
                await download.partials.copy(into: ingest, for: download, before: nodes.estimate)
                if ingest.presentCount == ingest.size { return }
            }
            // A delta needs the whole body at the sender.
            guard nodes.following?.lag ?? 0 == 0, let layer = download.layer, let size = nodes.metadata.size
            else {
                return try await fetchPlain()
            }
            try ingest.setSize(size)
            let supply = PeerSupply(
                body: nodes, size: size, isPublic: !download.isPrivate, meter: download.coordinator.meter,
                received: received, fetchPlain: fetchPlain)
            layer.note(partial: ingest)
            try await layer.fill(ingest, from: supply)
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
        let superseded = lease.map { lease in
            Task { [weak lease] in
                let deadline = ContinuousClock.now + PullPlan.followWithin
                while lease?.isLost == false, .now < deadline {
                    do { try await Task.sleep(for: .milliseconds(25)) } catch { return }
                }
                if lease?.isLost == true { running.cancel() }
            }
        }
        defer { superseded?.cancel() }
        let challenge = ServerChallenge(to: nodes, in: download).map { challenge in
            Task {
                let isOutpaced = await challenge.wait(for: ingest, received: received)
                if isOutpaced { running.cancel() }
                return isOutpaced
            }
        }
        let result = await running.result
        challenge?.cancel()
        var (isBusy, isOutpaced) = (false, false)
        // Only a canceled transfer waits for the challenge, which may be in the middle of a trial.
        if running.isCancelled { isOutpaced = await challenge?.value ?? false }
        let isSuperseded = running.isCancelled && lease?.isLost == true
        if case .failure = result, nodes.following != nil, !isSuperseded, let node = nodes.estimate?.id.node {
            abandoned.insert(node)
        }
        if case .failure(let failure) = result, !isOutpaced, !isSuperseded {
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

    var canRelayFromNodes: Bool {
        request.isRead && download.state.withLock { $0.plan.isFromNodes }
            && nodes?.orderedReader(from: 0) != nil
            && coordinator.badlyRelayed.withLock { $0.value(for: request.name, now: .now) == nil }
    }

    /// Relays the rest of the body from the peers.
    mutating func relayFromNodes() async throws -> PullPlan.Event {
        let start = download.state.withLock { $0.plan.offset }
        guard let nodes, var reader = nodes.orderedReader(from: start) else {
            return .stopped(contiguousEnd: start, gained: false)
        }
        download.note(isPrivate: request.isPrivate(nodes.metadata))
        // No source can continue a body without a digest, so a small one is passed on only once it is complete.
        let isWithheld = request.expected == nil && total ?? .max <= UnstoredContent.wholeLimit
        var (offset, received) = (start, ByteBuffer())
        var senders: Set<String> = []
        do {
            while let bytes = try await reader.next() {
                received.writeBytes(bytes)
                // The bytes are not checked against the piece list, so its signer answers only for its own.
                senders.insert(reader.sender.map { PeerName($0).description } ?? trafficSource.text)
                if isWithheld, offset + Int64(received.readableBytes) != total { continue }
                for sender in senders.sorted() { download.contributors.add(sender) }
                try await pass(received, at: offset)
                (offset, received) = (offset + Int64(received.readableBytes), ByteBuffer())
            }
        } catch let failure as PeerTransferFailure {
            coordinator.logger.notice(
                "failed to fetch \(request.name) at byte \(offset): \(nodes.peer): \(failure)")
        }
        return .stopped(contiguousEnd: offset, gained: offset > start)
    }
}
