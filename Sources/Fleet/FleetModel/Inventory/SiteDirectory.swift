import NodeTrust

/// A snapshot of the inventory for lookups. It contains no secrets.
package struct SiteDirectory: Sendable {
    /// The current sites by name.
    package private(set) var sites: [String: SiteRecord]
    /// The scopes that an operator has set, by the site's name.
    package private(set) var scopes: [String: SiteScope] = [:]
    /// The keys of replaced nodes and of the nodes of removed sites.
    package private(set) var revokedKeys: Set<String>
    /// The keys of the nodes whose removal a site has returned. They stay in their sites until it is confirmed.
    package private(set) var suspendedKeys: Set<String> = []
    /// The highest serial of each rollout among the returned lists that wait for a decision.
    package internal(set) var returnedSerials: [String: UInt64] = [:]
    /// The keys of the removed client nodes, by the ID of their site.
    var removedClientNodes: [String: Set<String>] = [:]
    /// Why the inventory could not be read. If set, the sites are unknown rather than absent.
    package var failure: String?
    /// Whether there is an inventory: one with any record, even of a removed site, or one that cannot be read.
    package var exists: Bool { hasRecords || failure != nil }
    var hasRecords: Bool
    private var siteNames: [String: String]

    package init(_ records: [SiteRecord] = [], revokedKeys: Set<String> = []) {
        sites = Dictionary(records.map { ($0.name, $0) }) { first, _ in first }
        siteNames = Dictionary(
            sites.values.flatMap { site in site.nodes.map { ($0.key, site.name) } }, uniquingKeysWith: min)
        self.revokedKeys = revokedKeys
        hasRecords = !records.isEmpty || !revokedKeys.isEmpty
    }

    package func site(ofNode key: String) -> SiteRecord? { siteNames[key].flatMap { sites[$0] } }

    package func hasRemoved(clientNode key: String, fromSite name: String) -> Bool {
        sites[name].flatMap { removedClientNodes[$0.id] }?.contains(key) == true
    }

    /// - Parameter record: nil if no current site has this name.
    mutating func set(_ record: SiteRecord?, scope: SiteScope?, forSite name: String) {
        sites[name] = record
        scopes[name] = scope
    }

    /// - Parameter site: nil if the key is revoked.
    mutating func set(site: String?, isSuspended: Bool, forNode key: String) {
        if isSuspended { suspendedKeys.insert(key) } else { suspendedKeys.remove(key) }
        siteNames[key] = site
        if site == nil { revokedKeys.insert(key) } else { revokedKeys.remove(key) }
    }

    mutating func remove(node key: String) {
        siteNames[key] = nil
        revokedKeys.remove(key)
        suspendedKeys.remove(key)
    }
}
