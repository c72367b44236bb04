import GoModule
import PeerExchange
import PullThrough
import Support

/// Fetches lookups and tiles from peers. They are untrusted until verified. Each lookup carries the peer's
/// tree head, which is checked against this node's head.
extension StoreFirstSource {
    func lookupFromPeers(_ module: ModuleIdentity) async -> PeerFile? {
        guard let name = try? SumDBStore.lookupName(name, module) else { return nil }
        return await given(name, limit: SumDBLookup.maximumByteCount, waits: true)
    }

    /// Returns the hashes of a tile, cut from the widest tile that a peer has at the same location.
    func tileFromPeers(_ tile: Tile) async -> [UInt8]? {
        let location = TileStore.Location(tile)
        guard let name = try? ReferenceName("sumdb/\(name)/\(location.path)"),
            let file = await given(name, limit: 16 << 20, waits: false)
        else { return nil }
        return TileStore.cut(tile, from: file.bytes)
    }

    private func given(_ name: ReferenceName, limit: Int, waits: Bool) async -> PeerFile? {
        guard Self.asksPeers, let peers else { return nil }
        return await peers.whole(ContentRequest(.reference(name)), limit: limit, waits: waits)
    }
}
