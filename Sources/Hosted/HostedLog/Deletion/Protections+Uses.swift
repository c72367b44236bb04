/// The records to write when the names that a node or site uses change.
extension Protections {
    package typealias Changes = (added: Set<HostedProtection>, removed: Set<HostedProtection>)

    /// Returns the changes that make `wanted` the only uses that a site's node has.
    /// - Parameters:
    ///   - wanted: the patterns in each scope.
    ///   - legacyPrefix: the start of the labels under which release 0.4.0 records each of a site's patterns.
    ///   - writer: the key of this node.
    ///   - stays: returns whether an earlier pattern stays in use.
    package func changes(
        using wanted: [HostedGroup: Set<String>], node: String, site: String, legacyPrefix: String,
        writer: String?, stays: (String) -> Bool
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
        var joined: Set<HostedProtection> = []
        for (scope, patterns) in wanted where !patterns.isEmpty {
            let set = NameSet(patterns, in: scope)
            let membership = set.membership(node: node, site: site)
            joined.formUnion(set.parts)
            // Existing parts are written again, so that they win if another node removes the set as unused.
            if removed.remove(membership) == nil || !of(node: set.id).isSuperset(of: set.parts) {
                added.formUnion(set.parts + [membership])
            }
        }
        let copies = Set(joined.flatMap(\.plainCopies))
        if !removed.isEmpty { removed = addingUnusedSets(to: removed, except: joined) }
        return (added.union(missing(copies, writer: writer, without: removed)), removed)
    }

    /// Adds the sets that are left without a member, and their plain copies. That includes a set whose last sites have
    /// left at different nodes.
    package func addingUnusedSets(
        to removed: Set<HostedProtection>, except joined: Set<HostedProtection> = []
    )
        -> Set<HostedProtection>
    {
        var removed = removed
        for part in setIDs.flatMap(of(node:)) where !joined.contains(part) {
            if members(of: part).isSubset(of: removed) { removed.insert(part) }
        }
        let copies = of(node: NameSet.copyNode).subtracting(joined.flatMap(\.plainCopies))
        return removed.union(copies.filter { !isInSet($0, without: removed) })
    }

    /// Adds the plain copies that sites need once the changes have removed a node's own uses of their patterns.
    package func addingCopies(to changes: Changes, writer: String?) -> Changes {
        let copies = Set(changes.removed.flatMap(\.plainCopies)).filter { isInSet($0, without: []) }
        return (
            changes.added.union(missing(copies, writer: writer, without: changes.removed)), changes.removed
        )
    }

    /// A pattern that the writer uses itself needs no copy yet. Another node's use could end at the same time.
    private func missing(
        _ copies: Set<HostedProtection>, writer: String?, without removed: Set<HostedProtection>
    )
        -> Set<HostedProtection>
    {
        let own = writer.map { of(node: $0).subtracting(removed).filter { $0.kind == .use } } ?? []
        return copies.filter { !of(node: NameSet.copyNode).contains($0) }.subtracting(
            own.flatMap(\.plainCopies))
    }

    private func isInSet(_ copy: HostedProtection, without removed: Set<HostedProtection>) -> Bool {
        uses(copy.text, in: copy.scope).contains { $0.isSetPart && !removed.contains($0) }
    }
}
