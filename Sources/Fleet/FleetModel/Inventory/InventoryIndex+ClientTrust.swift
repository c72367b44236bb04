import Gossip
import NodeTrust

/// The facts in the site list on which the trust of client nodes depends.
extension InventoryIndex {
    /// Returns the authority of release 0.6.0, unless the site does not accept it.
    package func legacyClientAuthority(ofSite id: String) -> LegacyClientAuthority? {
        guard let secret = site(id: id).flatMap({ try? ClusterSecret.ofSite($0.secret) }) else { return nil }
        return LegacyClientAuthority.accepted(secrets: [secret], revocations: clientRevocations(ofSite: id))
            .first
    }

    /// Returns the keys of the nodes that were removed from a site: the stolen ones, and then the newest.
    package func formerKeys(of site: SiteRecord) -> [NodeID] {
        let kept = keptKeys(of: site)
        let nodes = allMembers(.site(site.id)).values.map(\.value.node).filter { !kept.contains($0.key) }
        let keys = nodes.sorted { ($0.enrolled, $0.key) > ($1.enrolled, $1.key) }.compactMap {
            try? NodeID(parsing: $0.key)
        }
        let ended = removedClientNodes(ofSite: site.id)
        let stolen = Set(keys.filter { ended["\(ClientSigner.revocationID(of: $0))"] != nil })
        return Array(
            (keys.filter(stolen.contains) + keys.filter { !stolen.contains($0) }).prefix(MemberRoster.limit))
    }
}
