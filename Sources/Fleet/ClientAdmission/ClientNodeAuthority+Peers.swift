import FleetModel
import Glibc
import Gossip
import Support

/// The work for which a member needs its peers: their addresses for profiles and tokens, and their client nodes.
extension ClientNodeAuthority {
    /// Keeps the peers' addresses current from the first profile on, until the task is cancelled.
    func followPeers() async {
        guard cluster != nil, (try? await isInUse.wait { $0 }) != nil else { return }
        await PeriodicTask.run(every: .seconds(1)) { await askPeers() }
    }

    /// Brings the members and their addresses up to date, which takes a few seconds if a peer hangs.
    func updateMembers() async {
        await refresh()
        await askPeers()
    }

    private func askPeers() async {
        guard let cluster, let standing = try? standing() else { return }
        let keys = Set(standing.members.map(\.key))
        let peers = cluster.gossip.members.filter { $0.state == .alive && keys.contains("\($0.node)") }.map {
            MemberAddresses.Sighting(key: $0.node, incarnation: $0.incarnation, endpoint: $0.endpoint)
        }
        let due = state.withLock { $0.peers.due(among: peers, at: .now) }
        guard !due.isEmpty else { return }
        let replies = try? await due.concurrentMap(atOnce: 16) { [network = cluster.network] peer in
            (peer, await PeerClientQuery.ask(peer.key, over: network))
        }
        let hasChanged = state.withLock { state in
            let before = state.peers.addresses
            for (peer, reply) in replies ?? [] { state.peers.record(reply, from: peer, at: .now) }
            state.peers.keep(only: keys.union(standing.removedMembers.map(\.key)))
            return state.peers.addresses != before
        }
        if hasChanged { changes.update { $0 += 1 } }
    }

    /// Creates a token of this node's cluster.
    /// - Parameters:
    ///   - lifetime: in seconds.
    ///   - addresses: the addresses for the token, or none for those of this node and its zone's other members.
    /// - Throws: `CommandFailure` with the remedy.
    package func invite(lifetime: Int64, addresses: [String]) async throws -> (ClientToken, ClientGrant) {
        await updateMembers()
        let standing: MemberStanding
        do { standing = try self.standing() } catch {
            throw CommandFailure(.configuration, error.description)
        }
        guard !standing.isEnrolled else {
            throw CommandFailure(
                .configuration, "this node is enrolled in a site; get a client token \(standing.tokenCommand)"
            )
        }
        let known = state.withLock { $0.peers.addresses }
        let found = ([ownAddress] + standing.members.map { known[$0.key] }).compactMap(\.self)
        let chosen = addresses.isEmpty ? found : try ClientToken.checked(addresses: addresses)
        guard !chosen.isEmpty else {
            throw CommandFailure(
                .configuration,
                "no member accepts connections from other machines; set node.listen = [\"[::]:4890\"] and restart the "
                    + "node, or name its address with --address HOST:PORT")
        }
        let now = Int64(time(nil))
        let grant = ClientGrant(issued: now, expires: now + lifetime)
        return (try standing.rules.current.token(grant, site: standing.site, addresses: chosen), grant)
    }

    /// Returns the client nodes with a name or key prefix that have reported to this node or to a peer that is up.
    package func clientNodes(matching text: String, in table: ClientNodeTable) async -> [ClientProfile.Member]
    {
        var found = PeerClientQuery.matches(of: text, in: table)
        if let cluster {
            let peers = cluster.gossip.members.filter { [.alive, .suspect].contains($0.state) }.map(\.node)
            let replies = try? await peers.concurrentMap(atOnce: 32) { [network = cluster.network] in
                await PeerClientQuery.ask($0, find: text, over: network)?.clientNodes ?? []
            }
            found += (replies ?? []).joined()
        }
        var seen: Set<NodeID> = []
        return found.filter { node in
            guard let key = try? NodeID(parsing: node.key) else { return false }
            return !isRemoved(key) && seen.insert(key).inserted
        }
    }
}
