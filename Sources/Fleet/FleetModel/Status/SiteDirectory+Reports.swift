import Gossip
import NodeTrust

extension SiteRecord {
    package var identity: SiteIdentity { SiteIdentity(name: name, labels: labels) }
}

extension SiteDirectory {
    package static let suspensionReason =
        "this node is suspended, because a site has returned its removal to the restored head office; "
        + "see edgenode fleet there"

    func removedClientKeys(ofSite name: String) -> Set<NodeID> {
        let keys = sites[name].flatMap { removedClientNodes[$0.id] } ?? []
        return Set(keys.compactMap { try? NodeID(parsing: $0) })
    }

    /// Returns why a key may not report under a site's name, or nil. An enrolled key may claim any name, because its
    /// reports count for the site of its record.
    package func refusal(of key: String, claiming name: String) -> String? {
        if suspendedKeys.contains(key) { return Self.suspensionReason }
        if site(ofNode: key) != nil { return nil }
        if revokedKeys.contains(key) {
            return "this node was replaced or its site was removed; run edgenode join with a new token"
        }
        return sites[name].map { _ in
            "this node is not enrolled in the site \(name); change fleet.site, join with a token of that site, "
                + "or run edgenode site adopt \(name) --node \(key) at the head office"
        }
    }
}
