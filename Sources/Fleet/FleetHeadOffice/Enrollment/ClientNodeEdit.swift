import FleetModel
import Gossip
import NodeTrust
import Problems
import Support

/// Checks an operator's change to a site's client tokens or client nodes, and computes the records to save.
struct ClientNodeEdit {
    private(set) var records = Inventory()
    private(set) var reply = SiteListing()
    /// The IDs of the sites that the change concerns.
    private(set) var siteIDs: [String] = []
    private let change: SiteChange
    private let index: InventoryIndex
    private let now: Int64

    /// Whether a change is for this type rather than for `InventoryEdit`. A client node chooses its own name, so a name
    /// that one of the site's nodes has or had always means that node.
    static func handles(_ change: SiteChange, in index: InventoryIndex, known: [KnownClientNode]) -> Bool {
        switch change.action {
        case .clientToken, .removeClient, .secureClients, .revokeSigner: return true
        case .revoke: return InvitationSerial(parsing: change.name) != nil
        case .remove:
            guard let node = change.node, let id = index.site(named: change.name)?.key else { return false }
            let members = index.allMembers(.site(id)).values.map(\.value.node)
            guard !members.contains(where: { [$0.name, $0.key].contains(node) }) else { return false }
            return known.contains { [$0.name, $0.key].contains(node) }
        case .add, .imaging, .set, .token, .replace, .adopt: return false
        }
    }

    /// - Parameters:
    ///   - known: the client nodes that have reported for the site.
    ///   - reports: the latest reports of the site's nodes.
    init(
        _ change: SiteChange, of index: InventoryIndex, known: [KnownClientNode], reports: [SignedReport],
        office: EnrollmentService.HeadOffice, now: Int64
    ) throws {
        self.change = change
        self.index = index
        self.now = now
        switch change.action {
        case .clientToken: try issueToken(reports: reports, office: office)
        case .revoke: try revokeToken()
        case .secureClients: try revokeLegacyAuthority()
        case .revokeSigner: try revokeSigners()
        default: try removeNode(among: known)
        }
        // Each site has room for the one entry of `secureClients`.
        let addsRevocation = ![.clientToken, .secureClients].contains(change.action) && !records.isEmpty
        let isFull = siteIDs.contains { index.clientRevocations(ofSite: $0).count >= ClientRevocations.limit }
        if addsRevocation, isFull {
            throw CommandFailure(
                .usage,
                "the site already has \(ClientRevocations.limit) removed client nodes and revoked client tokens; "
                    + "remove the site and add it again, which ends the access of all its client nodes")
        }
    }

    private mutating func issueToken(reports: [SignedReport], office: EnrollmentService.HeadOffice) throws {
        guard change.singleUse != true, change.tokenSecret == nil else {
            throw CommandFailure(
                .usage,
                "a client token is random and reusable, because each node of the site verifies it alone; "
                    + "leave out --single-use and --token-file, and limit the token with --valid")
        }
        let id = try index.existingSite(change.name).key
        guard let key = office.nodeKey else {
            throw CommandFailure(
                .unavailable, "this node's key is not available; check it with edgenode doctor")
        }
        let grant = ClientGrant(issued: now, expires: now + (try change.tokenLifetime()))
        let signer = ClientSigner(key, for: ClientTag(siteID: id))
        let signed = ClientToken.Signed(
            SignedGrant(grant, generation: 0, by: signer), tag: signer.tag, root: nil,
            known: ([key.id] + office.signers().filter { $0 != key.id }).map { MemberKey($0) })
        let token = ClientToken(
            site: change.name, addresses: try addresses(ofSite: id, reports: reports), signed: signed,
            legacy: try index.legacyClientAuthority(ofSite: id)?.tokenPart(for: grant))
        siteIDs = [id]
        records = index.adding(clientToken: "\(grant.id)", expires: grant.expires, toSite: id, now: now)
        reply.token = token.text
        reply.tokens = [
            SiteListing.Token(clientToken: "\(grant.id)", site: change.name, expires: grant.expires)
        ]
        guard token.addresses.isEmpty else { return }
        reply.notes = [
            "the token has no address, because no node of \(change.name) has joined yet; "
                + "client nodes will search their own network, unless you add --address HOST:PORT"
        ]
    }

    /// Returns the addresses at which client nodes first contact the site's nodes.
    private func addresses(ofSite id: String, reports: [SignedReport]) throws(CommandFailure) -> [String] {
        let members = index.members(.site(id))
        let joined = members.filter { $0.token != nil }.map(\.node)
        guard members.isEmpty || !joined.isEmpty else {
            throw CommandFailure(
                .usage,
                "the nodes of \(change.name) were adopted, and do not have the site's secret; "
                    + "run on one of them: sudo edgenode cluster invite --client")
        }
        if let given = change.addresses, !given.isEmpty { return try ClientToken.checked(addresses: given) }
        let found = joined.compactMap { node in
            reports.first { "\($0.node)" == node.key }?.report.clientListener
        }
        guard joined.isEmpty || !found.isEmpty else {
            throw CommandFailure(
                .usage,
                "no node of \(change.name) has reported that it can serve client nodes; check that one is running, "
                    + "that its release is later than 0.5.0, and that its node.listen accepts other machines, or "
                    + "name it with --address HOST:PORT")
        }
        return found
    }

    private mutating func revokeToken() throws(CommandFailure) {
        let token = change.name
        let owner = index.directory.sites.values.first { site in
            index.clientTokens(ofSite: site.id).contains { $0.id == token }
        }
        // A restore may have lost the token's record.
        guard let site = owner ?? change.site.flatMap({ index.directory.sites[$0] }) else {
            throw CommandFailure(
                .usage,
                "the site list has no such client token; see the IDs in edgenode site list, or pass the token itself"
            )
        }
        siteIDs = [site.id]
        records = index.revoking(
            clientToken: token, withNodes: change.withNodes == true, ofSite: site.id, now: now)
        reply.clientTokenSite = site.name
    }

    private mutating func revokeLegacyAuthority() throws(CommandFailure) {
        let pattern = TextPattern(change.name)
        let sites = index.directory.sites.values.filter { pattern.matches($0.name) }
        guard !sites.isEmpty else {
            throw CommandFailure(
                .usage, "no site matches \(QuotedText(change.name)) (see edgenode site list)")
        }
        let open = sites.filter { index.legacyClientAuthority(ofSite: $0.id) != nil }
        siteIDs = open.map(\.id)
        for id in siteIDs {
            records.merge(
                index.revoking(clientSigners: [LegacyClientAuthority.revocationID], ofSite: id, now: now))
        }
        reply.securedSites = open.map(\.name).sorted()
    }

    private mutating func revokeSigners() throws {
        guard let id = index.site(named: change.name)?.key else {
            return try change.acceptAbsence(
                "the site list has no site \(QuotedText(change.name)) (see edgenode site list)")
        }
        var nodes = index.members(.site(id)).map(\.node)
        let all = index.allMembers(.site(id)).values.map(\.value.node)
        if let wanted = change.node {
            nodes = all.filter { [$0.name, $0.key].contains(wanted) }
            let keys = Set(nodes.map(\.key)).sorted()
            // The machine that has replaced the stolen one may have its name.
            guard keys.count < 2 else {
                throw CommandFailure(
                    .usage,
                    "\(change.name) has had \(keys.count) nodes named \(QuotedText(wanted)); use the key of the stolen one "
                        + "(edgenode site show has the present one): \(keys.abbreviatedList(limit: 16))")
            }
        } else if nodes.isEmpty {
            nodes = all
        }
        guard !nodes.isEmpty else {
            return try change.acceptAbsence(
                "\(change.name) has never had the node \(QuotedText(change.node ?? "")) (see edgenode site show \(change.name))"
            )
        }
        siteIDs = [id]
        let signers = try nodes.map { ClientSigner.revocationID(of: try NodeID(parsing: $0.key)) }
        records = index.revoking(clientSigners: signers, ofSite: id, now: now)
        guard index.legacyClientAuthority(ofSite: id) != nil else { return }
        reply.notes = [
            "the stolen machine can still create client tokens with the site's secret, until you run: "
                + "sudo edgenode site secure-clients \(change.name)"
        ]
    }

    private mutating func removeNode(among known: [KnownClientNode]) throws(CommandFailure) {
        guard let wanted = change.node else {
            throw CommandFailure(.usage, "specify the client node to remove with --node NAME")
        }
        guard let id = index.site(named: change.name)?.key else {
            return try change.acceptAbsence(
                "the site list has no site \(QuotedText(change.name)) (see edgenode site list)")
        }
        siteIDs = [id]
        let removed = index.removedClientNodes(ofSite: id)
        var found = known.filter { [$0.name, $0.key].contains(wanted) && removed[$0.key] == nil }
        // A client node that has never reported is known only by the key in a member's audit log.
        if found.isEmpty, removed[wanted] == nil, (try? NodeID(parsing: wanted)) != nil {
            guard index.allMembers(.key(wanted)).isEmpty else {
                throw CommandFailure(.usage, "this key is not that of a client node; leave out --client")
            }
            found = [KnownClientNode(key: wanted, name: "-")]
        }
        guard let node = found.first else {
            return try change.acceptAbsence(
                "\(change.name) has no client node \(QuotedText(wanted)) (see edgenode site show \(change.name))"
            )
        }
        guard found.count == 1 else {
            let keys = found.map(\.key).sorted().abbreviatedList(limit: 16)
            throw CommandFailure(
                .usage,
                "\(change.name) has \(found.count) client nodes named \(QuotedText(wanted)); use one of their keys: \(keys)"
            )
        }
        records = index.removing(clientNode: node.key, name: node.name, fromSite: id, now: now)
        reply.removedClientNodes = [node]
    }
}
