import ChunkStore
import HostedLog
import PeerExchange
import PullThrough
import Support
import Synchronization

/// Answers the requests of peers.
extension Replicator {
    /// How long a `store` request waits for its result before the reply says that it is pending.
    static let longPoll = Duration.milliseconds(700)
    /// A page of the log ends after this many bytes.
    private static let pageSize = 256 << 10
    /// A larger record does not fit into a reply.
    private static let recordLimit = 1 << 20

    func answer(_ request: ReplicationRequest, from peer: PeerName) async -> PeerReply {
        if table.withLock({ $0[peer] == nil }) { _ = peers() }
        // The peer may have been restarted or upgraded, and may have changes that this node missed.
        update(peer) { if $0.link != .up { ($0.link, $0.nextPoll) = (.untried, .now) } }
        do { return try await perform(request, for: peer) } catch { return .failed("\(error)") }
    }

    private func perform(_ request: ReplicationRequest, for peer: PeerName) async throws -> PeerReply {
        switch request {
        case .sync(let scope, let cursor, let holdings, let lock):
            return .ok(suffix(for: peer, scope, cursor, holdings, lock: lock).encoded)
        case .store(let id, let group, let blobs, let readsLog):
            let reply = try? await storeJobs.run(id, within: Self.longPoll) {
                await self.storeReplicas(blobs, of: group, for: peer, readsLog: readsLog)
            }
            return .ok((reply?.0 ?? .pending).encoded)
        case .locate(let group, let digests):
            return .ok(LocateReply(try await servable(digests, of: group)).encoded)
        case .usage(let group, let digests):
            return .ok(try await hosted.usageReply(of: digests, in: group, to: peer))
        case .recover(let group, let digests): return try await answerRecovery(of: digests, in: group)
        case .upload: return .unsupported
        }
    }

    private func suffix(
        for peer: PeerName, _ scope: ReplicationScope, _ cursor: LogCursor, _ holdings: HoldingsCursor,
        lock: HostedGroup?
    ) -> SyncReply {
        let wanted =
            table.withLock { $0[peer]?.scope }.flatMap { $0.scope == scope ? $0 : nil } ?? PeerScope(scope)
        // The ticket is read before the log: a writer gives it up only after its records are in the log.
        let ticket = lock.flatMap { group in tickets.withLock { $0[group] } }
        let (reply, position) = hosted.memory.withLock { memory -> (SyncReply, UInt64) in
            var (reply, size, tables) = (SyncReply(), 0, memory.tables)
            (reply.scope, reply.ticket) = (tables.scope, ticket)
            guard !tables.scope.isEmpty else { return (reply, 0) }
            var records: [HostedRecord] = []
            (reply.cursor, reply.hasMore) = memory.state.suffix(
                after: cursor, scope: tables.scope.hash(with: scope),
                where: { wanted.contains($0.group) && tables.isReplicated($0.group) },
                take: { record in
                    guard size < Self.pageSize else { return false }
                    var writer = WireWriter()
                    record.write(to: &writer)
                    guard writer.bytes.count <= Self.recordLimit else { return true }
                    size += writer.bytes.count
                    records.append(record)
                    return true
                })
            (reply.records, reply.holdings) = (records, memory.holdings.page(after: holdings))
            return (reply, memory.state.sharedPosition(cursor))
        }
        update(peer) { known in
            if known.scope != wanted { (known.scope, known.nextPoll) = (wanted, .now) }
            known.readPosition = position
        }
        return reply
    }

    private func storeReplicas(
        _ blobs: [HostedBlob], of group: HostedGroup, for peer: PeerName, readsLog: Bool
    ) async -> StoreReply {
        guard hosted.tables.isReplicated(group) else { return .unreachable }
        if readsLog {
            guard await sync(with: peer) != nil else { return .unreachable }
            do { try await hosted.flush() } catch StoreError.noSpace { return .full } catch {
                return .failed("\(error)")
            }
        }
        let reply = await fetch(blobs, of: group, preferring: peer)
        if case .failed = reply, await sync(with: peer) == nil { return .unreachable }
        return reply
    }

    private func servable(_ digests: [Digest], of group: HostedGroup) async throws -> [HostedBlob] {
        guard hosted.tables.isReplicated(group) else { return [] }
        guard let repository = group.repository else {
            let files = hosted.read { $0.module(group.description)?.files } ?? []
            return files.filter { digests.contains($0.digest) && hosted.holds($0.digest) }
        }
        let linked = try await hosted.linkedBlobs(digests, in: repository)
        for digest in linked.keys { hosted.promise(digest, in: group) }
        return linked.map {
            HostedBlob($0.key, size: $0.value)
        }
    }
}
