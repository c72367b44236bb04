/// The records to write when the names that a node or site uses change.
extension Protections {
    package typealias Changes = (added: Set<HostedProtection>, removed: Set<HostedProtection>)

    /// Returns the changes that make `wanted` the only uses that a site's node has.
    /// - Parameters:
    ///   - wanted: the patterns in each scope.
    ///   - legacyPrefix: the start of the labels under which release 0.4.0 records each of a site's patterns.
    ///   - stays: returns whether an earlier pattern stays in use.
    package func changes(
        using wanted: [HostedGroup: Set<String>], node: String, site: String, legacyPrefix: String,
        stays: (String) -> Bool = { _ in false }
    ) -> Changes {
        let known = of(node: node).filter { $0.kind == .use }
        let memberships = known.filter { $0.joinedSet != nil }
        let legacy = known.subtracting(memberships).filter { $0.label.utf8.starts(with: legacyPrefix.utf8) }
        var wanted = wanted
        for record in memberships.compactMap(\.joinedSet).flatMap(of(node:)) + legacy {
            wanted[record.scope, default: []].formUnion(record.texts.filter(stays))
        }
        // A peer of release 0.4.0 would write a legacy record again while the site uses its pattern.
        var removed = memberships.union(legacy.filter { wanted[$0.scope]?.contains($0.text) != true })
        var added: Set<HostedProtection> = []
        var joined: Set<String> = []
        for (scope, patterns) in wanted where !patterns.isEmpty {
            let set = NameSet(patterns, in: scope)
            let membership = set.membership(node: node, site: site)
            joined.insert(set.id)
            // Existing parts are written again, so that they win if another node removes the set as unused.
            if removed.remove(membership) == nil || !of(node: set.id).isSuperset(of: set.parts) {
                added.formUnion(set.parts + [membership])
            }
        }
        // This includes sets whose last members left at different nodes.
        for id in setIDs.subtracting(joined) where members(ofSet: id).allSatisfy(removed.contains) {
            removed.formUnion(of(node: id))
        }
        return (added, removed)
    }
}
