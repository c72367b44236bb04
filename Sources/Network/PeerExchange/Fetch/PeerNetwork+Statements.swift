internal import ChunkStore
package import Gossip
package import Support

/// Asks members for their statements about their upstreams' responses.
extension PeerNetwork {
    /// The number of names looked up in inventories per batch, before yielding to gossip.
    private static let namesAtOnce = 100

    /// Returns a member's statement about a name, or `.some(nil)` if it has none. Returns nil if the member does not
    /// respond.
    /// - Parameter missing: the name of the "not found" entry, about which release 0.5.0 is asked separately.
    package func answer(about name: ReferenceName, orNotFound missing: ReferenceName?, of node: NodeID) async
        -> NameStatement??
    {
        guard revocations?.isRecent ?? true else { return .some(nil) }
        let request = PeerRequest.service(.statements, StatementRequest.ask(name).encoded)
        switch try? await caller.callWithRetries(request, of: node, within: .small(.seconds(1)), clock: clock)
        {
        case nil: return nil
        case .ok(let bytes):
            do { return try NameStatement(parsing: bytes, about: name) } catch {
                sentBadData(node, what: "invalid statement about \(name): \(error)")
                return .some(nil)
            }
        case .unsupported:
            for case let asked? in [name, missing] {
                guard let reply = await statements(about: asked, of: [node])[node] else { return nil }
                guard let reply else { continue }
                let statement = NameStatement(datedOnly: reply.reference, isNotFound: asked != name)
                // No later statement of such a release could replace one that is dated far ahead.
                let wall = StoreClock.system.milliseconds()
                let isAhead = statement.observation.checked > wall + NameObservation.clockTolerance
                return isAhead && ClockReading.isPlausible(wall) ? .some(nil) : statement
            }
            return .some(nil)
        default: return .some(nil)
        }
    }

    /// Returns the reachable members that have any of the names, the nearest first for each name.
    package func holders(ofAny names: [ReferenceName]) async -> [NodeID] {
        var seen: Set<NodeID> = []
        return await gossip.holders(of: names.map { id(of: ContentRequest(.reference($0))) }).joined()
            .filter { seen.insert($0).inserted }
    }

    /// The members whose statement this node trusts on its own.
    package var trustedMembers: Set<NodeID> {
        let (zone, sole) = (gossip.credentials.zone, gossip.soleNeighbor)
        let trusted = gossip.members.filter {
            // Gossip decides which of the members that have gone still count toward the size of the zone.
            StatementTrust.trusts(
                $0.roles, isNeighbor: $0.zone == zone, neighborCount: $0.node == sole ? 1 : 2)
        }
        return Set(trusted.map(\.node))
    }

    /// Returns the names whose content could be fetched from reachable members.
    /// - Parameter isVerifiable: the content can be verified, so its holder need not be trusted.
    package func cached(_ names: [ReferenceName], isVerifiable: Bool) async -> Set<ReferenceName> {
        await gossip.waitForNeighbors()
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
        Self.asked(
            holders: await gossip.holders(of: id(of: ContentRequest(.reference(name)))),
            nearest: await gossip.nearest(), atMost: limit)
    }

    /// Returns the name's holders in any zone, then the nearest members, which may be able to derive it from their
    /// cached content.
    /// - Parameters: both lists are ordered nearest first.
    package static func asked(holders: [NodeID], nearest: [NodeID], atMost limit: Int) -> [NodeID] {
        let holders = Array(holders.prefix(limit))
        return holders + nearest.filter { !holders.contains($0) }.prefix(limit - holders.count)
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
                        .statement(name), of: node, within: .small(.seconds(1)), clock: self.clock)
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
