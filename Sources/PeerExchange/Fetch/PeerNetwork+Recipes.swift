package import ChunkStore
package import Gossip
package import Support

extension PeerNetwork {
    /// Fetches the recipe of a blob from a peer. Returns nil if the peer does not provide one.
    package func recipe(of digest: Digest, size: Int64, _ request: ContentRequest, at node: NodeID) async
        -> Recipe?
    {
        // The peer may have to read the blob first.
        let timeout = CallTimeout.piece(.seconds(3 + size / (32 << 20)))
        guard
            case .ok(let bytes)? = try? await caller.call(
                .recipe(request, digest, upTo: Recipe.version), of: node, within: timeout)
        else { return nil }
        do { return try Recipe(decoding: bytes, of: (digest, size)) } catch RecipeError.newerVersion,
            RecipeError.unknownEncoder
        {
            return nil
        } catch {
            sentBadData(node, what: "unreadable chunk list for \(request): \(error)")
            return nil
        }
    }
}
