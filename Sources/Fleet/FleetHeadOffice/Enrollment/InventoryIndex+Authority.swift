import FleetModel
import NodeTrust

/// Decides which CA a site has, and which addresses its nodes' certificates have (docs/fleet/sites.md).
extension InventoryIndex {
    func authority(ofSite id: String) -> SiteAuthority? {
        inventory.authorities?[id].flatMap { $0.removed ? nil : $0.value }
    }

    /// Nil until a node has joined the site or the operator has chosen.
    func authorityKind(ofSite id: String) -> SiteAuthority.Kind? {
        authority(ofSite: id)?.kind
            ?? (allMembers(.site(id)).values.contains { $0.value.credential != nil } ? .shared : nil)
    }

    /// Returns the record that gives a site a kind of CA. A site that returns to a kind gets the same key again.
    func setting(_ kind: SiteAuthority.Kind, ofSite id: String, now: Int64) -> [String: Inventory.Entry<
        SiteAuthority
    >] {
        let created = SiteAuthority(kind, secret: InventoryEdit.randomSite().secret)
        let changed = inventory.authorities?[id]?.updated(now: now) { $0.kind = kind }
        return [id: changed ?? Inventory.Entry(created, now: now)]
    }

    /// Returns the record that gives a site the head office's CA when its first node joins. A later node changes
    /// nothing, because the site's clients may already trust the shared CA.
    func firstAuthority(for request: JoinRequest, joining change: Inventory, now: Int64) -> [String:
        Inventory.Entry<SiteAuthority>]?
    {
        guard request.acceptsCertificate == true,
            let id = change.members.values.first(where: { !$0.removed })?.value.site,
            authorityKind(ofSite: id) == nil
        else { return nil }
        return setting(.headOffice, ofSite: id, now: now)
    }

    /// Nil until the node has requested a certificate.
    func networks(ofNode key: String) -> [SiteNetwork]? {
        member(key: key).flatMap { inventory.networks?[$0.key] }?.value.compactMap { SiteNetwork($0) }
    }

    /// Returns the change that records the networks of a node's first request. Later requests change nothing, or a
    /// thief could connect the node to any network to get a certificate for that network's servers.
    func recording(_ networks: [String], ofNode key: String, now: Int64) -> Inventory {
        var change = Inventory()
        guard let id = member(key: key)?.key, inventory.networks?[id] == nil else { return change }
        let accepted = Set(networks.compactMap { SiteNetwork($0)?.description })
        change.networks = [id: Inventory.Entry(accepted.sorted(), now: now)]
        return change
    }

    /// Whether a node has requested a certificate, and that certificate has the private address that the node reports.
    func isCertified(_ node: SiteRecord.Node, names: [String]) -> Bool {
        guard let networks = networks(ofNode: node.key) else { return false }
        let address = String((node.address ?? "").prefix { $0 != ":" })
        return SiteNetwork(address) == nil || address.hasPrefix("127.") || names.contains(address)
            || networks.contains { $0.contains(address) }
    }
}
