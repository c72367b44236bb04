package import Gossip
package import Support

internal import struct FoundationEssentials.Date

/// Resolves mutable names from members' signed statements about their upstreams' responses.
extension PeerNetwork {
    /// The number of names looked up in inventories per batch, before yielding to gossip.
    private static let namesAtOnce = 100

    /// Resolves a mutable name from the statements of other members, if they can be trusted.
    /// - Parameter cached: this node's cached entry for the name.
    /// - Returns: the verdict or, if there is none, the display names of the members whose statements were
    ///   not trusted.
    package func resolveName(
        _ name: ReferenceName, over cached: StatementRules.Cached?
    ) async -> (StatementRules.Verdict?, suspected: [String]) {
        guard revocations?.isRecent ?? true, cached?.isFromPeers ?? true else { return (nil, []) }
        let members = gossip.members
        let statements = await statements(about: name, of: asked(about: name, atMost: 8)).values.compactMap(
            \.self)
        let believed = trustedMembers
        let wall = Date()
        let verdict = StatementRules.verdict(
            statements, resolvers: believed, over: cached, now: wall < TrustedClock.build ? nil : wall)
        let signers = Set(statements.map(\.signer))
        let names = members.filter { signers.contains($0.node) }.map {
            $0.name ?? String("\($0.node)".dropFirst(NodeID.prefix.count).prefix(12))
        }
        return (verdict, verdict == nil ? names.sorted() : [])
    }

    /// The members whose statement this node trusts on its own.
    package var trustedMembers: Set<NodeID> {
        // A member of the zone that was shut down has left, but still counts.
        StatementTrust.trusted(
            among: gossip.members.map { ($0.node, $0.zone, $0.roles) }, by: gossip.credentials.zone)
    }

    /// Returns the names whose content could be fetched from reachable members.
    /// - Parameter isVerifiable: the content can be verified, so its holder need not be trusted.
    package func cached(_ names: [ReferenceName], isVerifiable: Bool) async -> Set<ReferenceName> {
        let believed = trustedMembers
        var found: Set<ReferenceName> = []
        var rest = names[...]
        while !rest.isEmpty {
            let step = rest.prefix(Self.namesAtOnce)
            rest = rest.dropFirst(step.count)
            let holders = await gossip.holders(of: step.map { id(of: ContentRequest(.reference($0))) })
            for (name, nodes) in zip(step, holders) where !nodes.isEmpty {
                if isVerifiable || nodes.count > 1 || believed.contains(nodes[0]) { found.insert(name) }
            }
        }
        return found
    }

    /// Returns the members to query for statements about a name: its holders, then the nearest members.
    package func asked(about name: ReferenceName, atMost limit: Int) async -> [NodeID] {
        StatementRules.asked(
            holders: await gossip.holders(of: id(of: ContentRequest(.reference(name)))),
            nearest: await gossip.nearest(), atMost: limit)
    }

    /// Returns each member's own statement about a name, with nil for a member that has none. Members that do
    /// not respond are omitted.
    package func statements(about name: ReferenceName, of nodes: [NodeID]) async -> [NodeID: SignedStatement?]
    {
        let cluster = gossip.credentials.cluster
        return await withTaskGroup(of: (NodeID, SignedStatement?)?.self) { group in
            for node in nodes {
                group.addTask {
                    let reply = try? await self.caller.callWithRetries(
                        .statement(name), of: node, within: .small(.seconds(1)))
                    guard case .ok(let bytes)? = reply else { return reply.map { _ in (node, nil) } }
                    let statement = SignedStatement(bytes, by: node, about: name, in: cluster)
                    if statement == nil {
                        self.sentBadData(node, what: "invalid signed name-to-digest statement about \(name)")
                    }
                    return (node, statement)
                }
            }
            return await group.reduce(into: [:]) { words, word in
                if let (node, statement) = word { words.updateValue(statement, forKey: node) }
            }
        }
    }
}
