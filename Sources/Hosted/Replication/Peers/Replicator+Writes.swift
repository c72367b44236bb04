import HostedLog
import PullThrough
import Support
import Synchronization

/// The parties that have agreed that this node may write to a group.
struct GroupLock {
    /// Including this one.
    let nodes: Int
    let bucket: BucketWrite?

    var witnesses: Int { nodes + (bucket == nil ? 0 : 1) }
}

/// The steps that make a write agreed and replicated before it is acknowledged.
extension Replicator {
    /// How long a write waits for another node's write to the same group.
    private static let lockTimeout = Duration.seconds(60)
    /// How long a write waits for a peer to fetch its blobs.
    static let storeTimeout = Duration.seconds(1800)

    /// Runs `body` after this node has seen all writes of reachable peers to the group, and while none of them writes
    /// to it.
    /// - Parameter isWriteOnce: whether to wait even for peers that missed their last call.
    /// - Parameter blobs: those that must be in the bucket before the write is made.
    func exclusively<Value: Sendable>(
        _ group: HostedGroup, isWriteOnce: Bool, needing blobs: [HostedBlob] = [],
        _ body: (GroupLock) async throws -> Value
    ) async throws -> Value {
        await waitUntilReady()
        let lock = groupLocks.withLock { locks in
            let (lock, users) = locks[group] ?? (AsyncMutex(), 0)
            locks[group] = (lock, users + 1)
            return lock
        }
        defer {
            groupLocks.withLock { locks in
                locks[group] = locks[group].flatMap { $0.users > 1 ? ($0.lock, $0.users - 1) : nil }
            }
        }
        return try await lock.locked {
            defer { tickets.withLock { $0[group] = nil } }
            let deadline = clock.now + Self.lockTimeout
            var (ticket, includesSilent) = (UInt64.random(in: 0 ... .max), isWriteOnce)
            while clock.now < deadline {
                tickets.withLock { [ticket] in $0[group] = ticket }
                let asked = reachablePeers(of: group, includingSilent: includesSilent)
                let replies = await each(asked) { await self.sync(with: $0, lock: group) }
                try Task.checkCancellation()
                includesSilent = false
                switch LockDecision(ticket: ticket, others: replies.values.compactMap(\.ticket)) {
                case .acquired:
                    guard let bucket else {
                        return try await body(GroupLock(nodes: 1 + replies.count, bucket: nil))
                    }
                    return try await bucket.exclusively(group, needing: blobs, fetch: fetchFromPeers) {
                        try await body(GroupLock(nodes: 1 + replies.count, bucket: $0))
                    }
                case .askAgain: try await clock.sleep(for: .milliseconds(3))
                case .withdraw:
                    tickets.withLock { $0[group] = nil }
                    try await clock.sleep(for: .milliseconds(Int.random(in: 5...40)))
                    ticket = .random(in: 0 ... .max)
                }
            }
            throw ReplicationError.busy(group)
        }
    }

    /// Makes sure that a write does not go without replicas only because a peer missed one call.
    /// - Returns: the number of reachable nodes that replicate the group, including this one.
    @discardableResult
    func findPeers(of group: HostedGroup) async -> Int {
        await waitUntilReady()
        func count() -> Int { 1 + reachablePeers(of: group).count { $0.link == .up && $0.accepts(group) } }
        if count() < hosted.tables.replicas(of: group) ?? 1 {
            _ = await each(reachablePeers(of: group, includingSilent: true)) { await self.sync(with: $0) }
        }
        return count()
    }

    /// - Throws: `ReplicationError.tooFewNodes`.
    func prepareWrite(to group: HostedGroup) async throws(ReplicationError) {
        let (reachable, tables) = (await findPeers(of: group), hosted.tables)
        guard tables.requiresReplicas(group), let wanted = tables.replicas(of: group), reachable < wanted
        else { return }
        throw .tooFewNodes(reachable: reachable, wanted: wanted)
    }

    /// Has every reachable peer read this node's log, so that all of them serve a write once it is acknowledged.
    /// - Returns: the number of nodes that have the log's records on disk, including this one.
    @discardableResult
    func announce(_ group: HostedGroup) async -> Int {
        let replies = await each(reachablePeers(of: group).filter(\.member.isPrivate)) {
            await self.ask($0, toStore: [], of: group, readsLog: true, within: Self.silence * 2)
        }
        for peer in peers() where peer.accepts(group) && replies[peer.member.name] != .stored {
            update(peer.member.name) { $0.missedWrite = group }
        }
        return 1 + replies.values.count { $0 == .stored }
    }

    /// Has a peer that is reachable again read the writes that it missed, without waiting for its own next poll.
    func announceMissedWrites(to peer: PeerName) {
        var missed: HostedGroup?
        update(peer) { missed = $0.missedWrite.take() }
        guard let group = missed else { return }
        Task { _ = await ask(peer, toStore: [], of: group, readsLog: true, within: Self.silence) }
    }

    /// Has as many nodes store all of `blobs` as the group's table asks for. A node that fails is replaced by the next.
    /// - Parameter readsLog: whether those nodes must also have this node's log on disk.
    /// - Returns: the number of nodes that store the blobs. It is lower than wanted only if too few are reachable.
    @discardableResult
    func place(_ blobs: [HostedBlob], of group: HostedGroup, readsLog: Bool) async throws(ReplicationError)
        -> Int
    {
        let tables = hosted.tables
        let wanted = tables.replicas(of: group) ?? 1
        let nodes = candidates(for: blobs, of: group)
        let replies = await withTaskGroup(of: (PeerMember?, StoreReply).self) { tasks in
            var (rest, replies) = (nodes[...], [(node: PeerMember?, reply: StoreReply)]())
            func startNext() {
                guard let node = rest.popFirst() else { return }
                tasks.addTask {
                    guard let node else { return (nil, await self.fetch(blobs, of: group, preferring: nil)) }
                    return (node, await self.ask(node.name, toStore: blobs, of: group, readsLog: readsLog))
                }
            }
            for _ in 0..<wanted { startNext() }
            while let (node, reply) = await tasks.next() {
                replies.append((node, reply))
                if reply != .stored { startNext() }
            }
            return replies
        }
        let stored = replies.count { $0.reply == .stored }
        guard stored < wanted else { return stored }
        let reasons = replies.compactMap { node, reply -> String? in
            let name = node?.label ?? "this node"
            switch reply {
            case .stored, .unreachable: return nil
            case .full: return "\(name) has no space"
            case .pending: return "\(name) did not finish in time"
            case .failed(let reason): return "\(name): \(reason)"
            }
        }
        guard reasons.isEmpty, stored > 0 else {
            throw .refused(
                stored: stored, wanted: wanted, reasons: reasons,
                isFull: replies.contains { $0.reply == .full })
        }
        if tables.requiresReplicas(group) { throw .tooFewNodes(reachable: stored, wanted: wanted) }
        return stored
    }

    /// Lets the nodes that will probably replicate an uploaded blob fetch it while the client sends the others.
    func placeEarly(_ blob: HostedBlob, of group: HostedGroup) {
        let wanted = hosted.tables.replicas(of: group) ?? 1
        guard wanted > 1 else { return }
        for node in candidates(for: [blob], of: group).prefix(wanted).compactMap(\.self) {
            Task { _ = await ask(node.name, toStore: [blob], of: group, readsLog: false) }
        }
    }

    /// Returns the nodes in the order in which they are asked. Nil is this node.
    private func candidates(for blobs: [HostedBlob], of group: HostedGroup) -> [PeerMember?] {
        let peers = reachablePeers(of: group).filter { $0.accepts(group) }
        guard !peers.isEmpty else { return [nil] }
        func missing(_ isStored: (Digest) -> Bool) -> Int64 {
            blobs.reduce(0) { isStored($1.digest) ? $0 : $0 + $1.size }
        }
        let candidates =
            [ReplicaPlacement.Candidate(node: ownName, missingBytes: missing(hosted.holds), distance: 0)]
            + peers.map {
                ReplicaPlacement.Candidate(
                    node: $0.member.name.text, missingBytes: missing($0.holdings.contains),
                    distance: $0.member.isNear ? 1 : 2)
            }
        return ReplicaPlacement.rank(candidates, for: group).map { name in
            peers.first { $0.member.name.text == name }?.member
        }
    }

    private func ask(
        _ peer: PeerName, toStore blobs: [HostedBlob], of group: HostedGroup, readsLog: Bool,
        within timeout: Duration = storeTimeout
    ) async -> StoreReply {
        let deadline = ContinuousClock.now + timeout
        var rest = blobs[...]
        repeat {
            let batch = Array(rest.prefix(ReplicationRequest.blobLimit))
            rest = rest.dropFirst(batch.count)
            let request = ReplicationRequest.store(
                id: .random(in: 0 ... .max), group, batch, readsLog: readsLog)
            var reply = StoreReply.pending
            while reply == .pending, .now < deadline, !Task.isCancelled {
                guard let bytes = await call(request, at: peer, silence: Self.silence + Self.longPoll),
                    let parsed = await parse(bytes, from: peer, as: StoreReply.init(parsing:))
                else { return Task.isCancelled ? .pending : .unreachable }
                reply = parsed
            }
            guard reply == .stored else { return reply }
        } while !rest.isEmpty
        // Reading the peer's holdings makes the new replica count in the status at once.
        if readsLog, !blobs.isEmpty { _ = await sync(with: peer) }
        return .stored
    }
}
