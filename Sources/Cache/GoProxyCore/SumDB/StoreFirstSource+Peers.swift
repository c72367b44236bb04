import GoModule
import PeerExchange
import PullThrough
import Support

/// Fetches lookups and tiles from peers. They are untrusted until verified. Each lookup carries the peer's
/// tree head, which is checked against this node's head.
extension StoreFirstSource {
    private static let askedForWiderTile = 16

    func lookupFromPeers(_ module: ModuleIdentity) async -> PeerFile? {
        guard let name = try? SumDBStore.lookupName(name, module) else { return nil }
        return await given(name, limit: SumDBLookup.maximumByteCount, waits: true)
    }

    /// Returns the newest tree heads of a few peers.
    func headsFromPeers() async -> [[UInt8]] {
        guard let peers, let name = SumDBNames.latest(of: name) else { return [] }
        var heads: [[UInt8]] = []
        for statement in await peers.statements(of: name).prefix(3) {
            let ask = ContentRequest(.blob(statement.reference.digest), under: name)
            guard let signer = statement.signers.first,
                let file = await peers.whole(ask, limit: Int(Self.headLimit), at: signer)
            else { continue }
            heads.append(file.bytes)
        }
        return heads
    }

    /// Returns the hashes of a tile, cut from a peer's tile at the same location.
    func tileFromPeers(_ tile: Tile) async -> [UInt8]? {
        let location = TileStore.Location(tile)
        guard let name = try? ReferenceName("sumdb/\(name)/\(location.path)"),
            let file = await given(name, limit: 16 << 20, waits: false)
        else { return nil }
        if let hashes = TileStore.cut(tile, from: file.bytes) { return hashes }
        // The last tile of a level grows under one name, and gossip does not tell whose copy is the widest.
        guard let peers else { return nil }
        let others = peers.members.filter { $0.isNear && $0.isAlive && $0.name != file.peer }
        return await withTaskGroup(of: [UInt8]?.self) { group in
            for member in others.shuffled().prefix(Self.askedForWiderTile) {
                group.addTask {
                    await peers.whole(ContentRequest(.reference(name)), limit: 16 << 20, at: member.name)
                        .flatMap { TileStore.cut(tile, from: $0.bytes) }
                }
            }
            defer { group.cancelAll() }
            for await case let hashes? in group { return hashes }
            return nil
        }
    }

    private func given(_ name: ReferenceName, limit: Int, waits: Bool) async -> PeerFile? {
        guard Self.asksPeers, let peers else { return nil }
        return await peers.whole(ContentRequest(.reference(name)), limit: limit, waits: waits)
    }
}
