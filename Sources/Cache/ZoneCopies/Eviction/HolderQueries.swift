internal import ChunkStore
internal import CopyPlacement
internal import Gossip
internal import PeerExchange
internal import Support
internal import Synchronization

/// Both sides of `PeerService.eviction`: asks neighbors which blobs they have or keep, and answers them.
final class HolderQueries: Sendable {
    private static let timeout = CallTimeout(silence: .seconds(1), inAll: .seconds(1))
    /// How long a neighbor that failed to respond does not count as a holder.
    private static let silentPeriod = Duration.seconds(5)

    let marks = Mutex(EvictionMarks())
    private let view: ZoneView
    private let keys: NameKeys
    private let silent = Mutex(ExpiringCache<NodeID, Void>(limit: 1024))

    init(view: ZoneView) { (self.view, keys) = (view, NameKeys(names: view.names)) }

    /// Whether the neighbor's copies count: it is on the LAN, and can promise to keep them.
    func counts(_ neighbor: Neighbor) -> Bool {
        let node = neighbor.member.node
        return neighbor.locality == .local && !view.isEarlierRelease(node)
            && silent.withLock { $0.value(for: node, now: view.clock.now) == nil }
    }

    /// Asks several neighbors at once, each about at most `EvictionRequest.blobLimit` blobs.
    /// - Returns: the neighbors that said yes for each blob's key, and whether all of them responded.
    func ask(
        _ kind: EvictionRequest.Kind, _ questions: [(Neighbor, [EvictableBlob])]
    ) async -> (holders: [Int64: [Neighbor]], isComplete: Bool) {
        await withTaskGroup(of: (Neighbor, [Int64]?).self) { group in
            for (neighbor, blobs) in questions {
                group.addTask { (neighbor, await self.ask(kind, neighbor.member, about: blobs)) }
            }
            var (holders, isComplete) = ([Int64: [Neighbor]](), true)
            for await (neighbor, held) in group {
                isComplete = isComplete && held != nil
                for key in held ?? [] { holders[key, default: []].append(neighbor) }
            }
            return (holders, isComplete)
        }
    }

    private func ask(
        _ kind: EvictionRequest.Kind, _ member: MemberView, about blobs: [EvictableBlob]
    ) async -> [Int64]? {
        // A member without the role learns nothing about private content.
        let asked = blobs.filter { blob in
            member.roles.contains(.private) || blob.references.allSatisfy { $0.access == .public }
        }.map {
            (
                key: $0.key,
                blob: EvictionRequest.Blob(digest: $0.digest, names: keys.needed(by: $0.references))
            )
        }
        .filter { (1...EvictionRequest.nameLimit).contains($0.blob.names.count) }
        let request = EvictionRequest(kind, blobs: asked.map(\.blob)).encoded
        // The call's own timeout starts only once there is a connection.
        let reply = OneShot<PeerReply?>()
        Task { [network = view.network] in
            reply.fulfil(await network.call(.eviction, request, at: member.node, within: Self.timeout))
        }
        let deadline = view.clock.now + Self.timeout.inAll
        guard case .ok(let answers)? = try? await reply.value(until: deadline, clock: view.clock),
            answers.count >= asked.count
        else {
            silent.withLock { $0.set((), for: member.node, until: view.clock.now + Self.silentPeriod) }
            return nil
        }
        return zip(asked, answers).filter { $1 == 1 }.map(\.0.key)
    }

    func answer(_ bytes: [UInt8], from peer: PeerIdentity) async -> PeerReply {
        guard peer.zone == view.network.gossip.credentials.zone else {
            return .denied("eviction is coordinated only within a zone")
        }
        let request: EvictionRequest?
        do { request = try EvictionRequest(parsing: bytes) } catch { return .failed("\(error)") }
        guard let request else { return .unsupported }
        let (own, asker) = (view.own, view.neighbors.first { $0.member.node == peer.id }?.profile)
        var answers: [Bool] = []
        for blob in request.blobs {
            // The mark is read before the store, because it is cleared only after the blob has gone.
            let item = view.item(of: blob.digest)
            let outranks = asker.map { own.outranks($0, for: item) } ?? true
            let stays = request.kind == .query || marks.withLock { $0.promise(item, outranksAsker: outranks) }
            let references = stays ? (try? await view.store.references(to: blob.digest)) ?? [] : []
            let served = keys.served(by: references, includesPrivate: peer.mayHavePrivate)
            answers.append(!served.isEmpty && served.isSuperset(of: blob.names))
        }
        if request.kind == .leaving {
            view.noteDropped(zip(request.blobs, answers).filter(\.1).map(\.0.digest), by: peer.id)
        }
        return .ok(answers.map { $0 ? 1 : 0 })
    }
}
