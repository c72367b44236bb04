import NodeTrust

// The nodes that were removed from a site (docs/fleet/reference/sites.md, "Removed nodes").

extension InventoryIndex {
    /// Returns the keys of a site's nodes, including the suspended ones.
    func keptKeys(of site: SiteRecord) -> Set<String> {
        var keys = Set(site.nodes.map(\.key))
        // Clients remember a removal, and an operator may still lift a suspension.
        for id in allSites(named: site.name).keys {
            for (memberID, member) in allMembers(.site(id)) where !member.removed {
                let isPending = isSuspended(.member, memberID) || isSuspended(.site, id)
                if isPending { keys.insert(member.value.node.key) }
            }
        }
        return keys
    }

    /// Returns up to 16 former nodes of a site and of the earlier sites of its name, the newest first.
    package func removedNodes(of site: SiteRecord) -> [SiteRecord.Node] {
        var seen = keptKeys(of: site)
        let nodes = allSites(named: site.name).keys.flatMap { allMembers(.site($0)).values.map(\.value.node) }
        let sorted = nodes.sorted { ($0.enrolled, $0.key) > ($1.enrolled, $1.key) }
        return Array(sorted.filter { seen.insert($0.key).inserted }.prefix(16))
    }

    /// Whether this bearer token has belonged to a node, and no longer does.
    package func hasRemoved(login: String) -> Bool {
        let field = MemberField.credential(SiteToken.hash(of: login))
        return members(field).isEmpty
            && allMembers(field).values.contains {
                $0.removed || inventory.sites[$0.value.site]?.removed == true
            }
    }
}
