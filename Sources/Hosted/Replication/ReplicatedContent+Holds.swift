import Holds
import HostedLog

/// The holds of rollouts, `[keep]` and sites on hosted content, which apply on all nodes (docs/hosting/hosting.md).
extension ReplicatedContent {
    private static let legacyPrefix = "\(HoldOwner.site) on "

    /// Returns the holds of all nodes and sites whose pins `isWanted` accepts.
    package func holds(where isWanted: (String) -> Bool) -> [Hold] {
        let own = tables.node
        let protections = hosted.read(\.protections)
        return protections.holds(of: protections.patterns.filter(isWanted), seenFrom: own)
    }

    /// Makes `patterns` the names that one owner on this node uses.
    package func setUses(_ patterns: Set<String>, by owner: HoldOwner) async throws {
        guard let node = tables.node else { return }
        let prefix = "\(owner) on "
        let wanted = protections(.use, patterns, node: node.key, label: prefix + node.name)
        try await write(removal: .released) { state in
            let known = state.protections.of(node: node.key).filter {
                $0.kind == .use && $0.label.hasPrefix(prefix)
            }
            return state.protections.addingCopies(
                to: (wanted.subtracting(known), known.subtracting(wanted)), writer: node.key)
        }
    }

    /// Makes `patterns` the names that a site's node uses.
    /// - Parameter unchanged: the repositories whose earlier names stay in use.
    package func setUses(_ patterns: Set<String>, at site: HostingNode, except unchanged: Set<String>)
        async throws
    {
        let writer = tables.node?.key
        let wanted = Dictionary(grouping: protections(.use, patterns), by: \.scope).mapValues {
            Set($0.map(\.text))
        }
        try await write(removal: .released) { state in
            state.protections.changes(
                using: wanted, node: site.key, site: site.name, legacyPrefix: Self.legacyPrefix,
                writer: writer
            ) { pattern in
                unchanged.contains { pattern.hasPrefix("oci/\($0):") || pattern.hasPrefix("oci/\($0)@") }
            }
        }
    }

    /// Releases the holds of all nodes of a site, and those that no site has any more.
    /// - Returns: the `HostingNode` keys of the site's nodes that had holds, or nil if nothing was released.
    package func releaseHolds(ofSite name: String) async throws -> Set<String>? {
        let uses = hosted.read { $0.protections.all(.use) }
        let keys = Set(
            uses.filter { $0.label == ($0.joinedSet == nil ? Self.legacyPrefix + name : name) }.map(\.node))
        if keys.isEmpty {
            let unused = try await write(removal: .released) { ([], $0.protections.addingUnusedSets(to: [])) }
            return unused.isEmpty ? nil : []
        }
        let writer = tables.node?.key
        for key in keys {
            try await write(removal: .released) { state in
                state.protections.changes(
                    using: [:], node: key, site: name, legacyPrefix: Self.legacyPrefix, writer: writer
                ) { _ in false }
            }
        }
        return keys
    }

    /// Releases the holds of the rollouts and `[keep]` on the other nodes with this name, unless they are reachable.
    /// - Returns: whether there were any.
    package func releaseHolds(ofNode name: String) async throws -> Bool {
        let reachable = registryPeers.filter(\.isReachable).map(\.member.name.text)
        let own = tables.node?.key
        let present = Set(reachable + [own ?? ""])
        return try await !write(removal: .released) { state in
            let gone = Set(state.protections.all(.use)).filter { use in
                let hold = Hold(use.text, label: use.label, local: false)
                return hold.nodes == [name] && hold.owner != .site && !present.contains(use.node)
            }
            return state.protections.addingCopies(to: ([], gone), writer: own)
        }.isEmpty
    }
}
