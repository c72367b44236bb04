import Glibc
import Gossip
import NodeTrust
import Support

/// The work for which a member needs its peers: their vouchers and addresses, and their client nodes.
extension ClientNodeAuthority {
    /// Asks each new or restarted neighbor, until the task is cancelled. It does not wait for a client node, because one
    /// that is away needs the vouchers of the members that are gone when it returns.
    func followPeers() async {
        guard cluster != nil else { return }
        await PeriodicTask.run(every: .seconds(1)) { await askPeers() }
    }

    /// Brings the members and their addresses up to date, which takes a few seconds if a peer hangs.
    func updateMembers() async {
        if !isInUse.value { isInUse.update { $0 = true } }
        await refresh()
        await askPeers()
    }

    private func askPeers() async {
        guard let cluster, let standing = try? standing() else { return }
        let neighbors = Set(standing.members.compactMap { try? NodeID(parsing: $0.key) })
        // A machine may use a token in any zone, whose members then need the voucher of the token's creator.
        let hasToken = Int64(time(nil)) < state.withLock { $0.tokenExpiry }
        let keys = hasToken ? neighbors.union(standing.trusted.map(\.node)) : neighbors
        let peers = cluster.gossip.members.filter { $0.state == .alive && keys.contains($0.node) }.map {
            MemberAddresses.Sighting(key: $0.node, incarnation: $0.incarnation, endpoint: $0.endpoint)
        }
        let due = state.withLock { $0.peers.due(among: peers, needsAddresses: isInUse.value, at: .now) }
        guard !due.isEmpty else { return }
        let replies =
            (try? await due.concurrentMap(atOnce: 16) { [network = cluster.network] peer in
                (
                    peer,
                    await PeerClientQuery.ask(
                        peer.key, voucher: standing.voucher(for: peer.key), over: network)
                )
            }) ?? []
        let news = replies.compactMap(\.1).compactMap { LedgerNews($0, tag: standing.roster.tag) }
        if !news.isEmpty { await refresh(adding: news) }
        let hasChanged = state.withLock { state in
            let before = state.peers.addresses
            for (peer, reply) in replies { state.peers.record(reply, from: peer, at: .now) }
            state.peers.keep(only: Set(keys.map(\.description) + standing.removedMembers.map(\.key)))
            return state.peers.addresses != before
        }
        if hasChanged { changes.update { $0 += 1 } }
    }

    /// Keeps a peer's voucher for this node, and adds this node's voucher and ledger to the reply.
    func exchange(_ offered: Voucher, in reply: inout PeerClientQuery.Reply) async {
        reply.canVouch = true
        // The peer may have joined a moment ago.
        if (try? standing())?.voucher(for: offered.issuer) == nil { await refresh() }
        guard let standing = try? standing(), offered.subject.node == key.id,
            offered.isSigned(for: standing.roster.tag), let voucher = standing.voucher(for: offered.issuer)
        else { return }
        if state.withLock({ $0.ledger?.vouchers.contains(WireText(offered)) }) != true {
            await refresh(adding: [LedgerNews(vouchers: [offered])])
        }
        reply.voucher = WireText(voucher)
        let caller = cluster?.gossip.members.first { $0.node == offered.issuer }
        guard caller == nil || caller?.zone == cluster?.gossip.credentials.zone else { return }
        reply.ledger = state.withLock { $0.ledger }
    }

    /// Creates a token of this node's cluster.
    /// - Parameters:
    ///   - lifetime: in seconds.
    ///   - addresses: the addresses for the token, or none for those of this node and its zone's other members.
    /// - Throws: `CommandFailure` with the remedy.
    package func invite(lifetime: Int64, addresses: [String]) async throws -> (ClientToken, ClientGrant) {
        let now = Int64(time(nil))
        state.withLock { $0.tokenExpiry = max($0.tokenExpiry, now + lifetime) }
        await updateMembers()
        let standing: MemberStanding
        do { standing = try self.standing() } catch {
            throw CommandFailure(.configuration, error.description)
        }
        guard let certificate = standing.certificate else {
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
        let grant = ClientGrant(issued: now, expires: now + lifetime)
        let rules = standing.rules
        let signed = ClientToken.Signed(
            SignedGrant(grant, generation: rules.generation, by: rules.signer), tag: rules.signer.tag,
            root: standing.roster.root?.value, known: [MemberKey(certificate)])
        let legacy = try rules.legacy.first?.tokenPart(for: grant)
        return (ClientToken(site: standing.site, addresses: chosen, signed: signed, legacy: legacy), grant)
    }

    /// Returns the client nodes with a name or key prefix that have reported to this node or to a peer that is up.
    /// - Parameter reported: those that have reported to this node.
    package func clientNodes(matching text: String, among reported: [ClientProfile.Member]) async
        -> [ClientProfile.Member]
    {
        var found = PeerClientQuery.matches(of: text, in: reported)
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
