import Gossip

/// The platforms for which one site fetches releases, as far as the head office knows them.
package struct SitePlatforms: Sendable, Equatable {
    package let site: SiteIdentity
    package var platforms: Set<String>
    /// False if the site may use others, because it has never reported or has a node of release 0.5.0 or earlier.
    package var areKnown: Bool

    /// - Parameter platforms: nil if they are unknown.
    package init(_ site: SiteIdentity, _ platforms: [String]?) {
        self.site = site
        self.platforms = Set(platforms ?? [])
        areKnown = platforms != nil
    }
}

extension FleetTable {
    /// Returns an entry for each node that has reported, and for each site or member that should have.
    package func platforms(expecting members: [Member], inventory: SiteDirectory) -> [SitePlatforms] {
        var found = acceptedRows(of: inventory).map { row in
            let enrolled = inventory.site(ofNode: "\(row.signed.node)")
            return SitePlatforms(enrolled?.identity ?? row.signed.report.site, row.signed.report.platforms)
        }
        let reported = Set(found.map(\.site.name))
        for record in inventory.sites.values where !reported.contains(record.name) {
            found.append(SitePlatforms(record.identity, nil))
        }
        for member in members where !inventory.exists && rows[member.node] == nil {
            found.append(SitePlatforms(SiteIdentity(name: member.site), nil))
        }
        return found
    }
}
