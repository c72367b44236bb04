import FleetModel
import Gossip
import NodeTrust
import Support

/// Checks an operator's change against the inventory, and computes the records to save.
struct InventoryEdit {
    private(set) var records = Inventory()
    /// Lacks the sites and tokens, which are listed after the records are saved.
    private(set) var reply = SiteListing()
    private let change: SiteChange
    private let index: InventoryIndex
    private let address: EnrollmentService.Address
    private let now: Int64

    /// - Parameters:
    ///   - reports: the latest reports that count, of nodes outside the inventory whose site matches the change's name.
    ///   - candidates: the reports that do not count, and claim exactly that name.
    init(
        _ change: SiteChange, of index: InventoryIndex, reports: [SignedReport], candidates: [SignedReport],
        address: EnrollmentService.Address,
        now: Int64
    ) throws(CommandFailure) {
        (self.change, self.index, self.address, self.now) = (change, index, address, now)
        switch change.action {
        case .add: try add(isReported: !reports.isEmpty)
        case .adopt: try adopt(reports, candidates: candidates)
        case .revoke: try revokeToken()
        case .clientToken, .removeClient, .secureClients, .revokeSigner:
            throw CommandFailure(.software, "this change concerns client nodes")
        case .imaging:
            guard MemberRecord.isName(String(change.name.map { "*?".contains($0) ? "x" : $0 })) else {
                throw CommandFailure(
                    .usage, "invalid pattern \(QuotedText(change.name)); use one such as 'shop-*'")
            }
            try addImagingToken()
        case .set:
            let (id, site) = try index.existingSite(change.name)
            let settings = try change.applied(to: site.value.settings)
            records.sites[id] = site.updated(now: now) { $0.settings = settings }
            records.authorities = change.ca.map { index.setting($0, ofSite: id, now: now) }
        case .token, .replace:
            let (id, site) = try index.existingSite(change.name)
            if change.action == .replace { try revokeNodes(of: id) }
            records.sites[id] = site
            try issueToken(.site(id: id), site.value.settings)
        case .remove:
            if let problem = absenceOfRemoved {
                try change.acceptAbsence(problem)
                return
            }
            let (id, site) = try index.existingSite(change.name)
            try revokeNodes(of: id)
            records.sites =
                change.node != nil
                ? [id: site]
                : index.allSites(named: change.name).mapValues {
                    $0.updated(now: now) { $0.secret = "" }.tombstone
                }
            if change.node == nil, let authority = index.inventory.authorities?[id] {
                records.authorities = [id: authority.updated(now: now) { $0.secret = "" }.tombstone]
            }
        }
    }

    static func randomSite() -> (id: String, secret: String) {
        let secret = ClusterSecret.mark + Blake2b.random(ClusterSecret.byteCount - ClusterSecret.mark.count)
        return (Hex.encode(Blake2b.random(12)), Base64URL.encode(secret))
    }

    private mutating func add(isReported: Bool) throws(CommandFailure) {
        let name = change.name
        guard MemberRecord.isName(name) else {
            throw CommandFailure(
                .usage,
                "invalid site name \(QuotedText(name)); use up to 63 letters, digits, dots and dashes, "
                    + "or --imaging for a pattern")
        }
        if let (id, site) = index.site(named: name) {
            guard change.ifMissing == true || suppliedToken?.value.scope == .site(id: id) else {
                throw CommandFailure(
                    .usage,
                    "the site \(name) exists; to accept that, add --if-missing, or for another token, run: "
                        + "edgenode site token \(name)")
            }
            let settings = try change.applied(to: site.value.settings)
            records.sites[id] = site.updated(now: now) { $0.settings = settings }
            reply.existed = true
            if change.tokenSecret != nil { try issueToken(.site(id: id), settings) }
            return
        }
        guard !isReported else {
            throw CommandFailure(
                .usage,
                "nodes already report as \(name); keep them with edgenode site adopt \(name), "
                    + "or first run edgenode fleet forget \(name)")
        }
        let settings = try change.applied(to: Inventory.Settings())
        let id = createSite(name, .added, settings)
        try issueToken(.site(id: id), settings)
    }

    private mutating func addImagingToken() throws(CommandFailure) {
        func settings(of token: Inventory.Token?) -> Inventory.Settings? {
            guard case .imaging(let pattern, let settings)? = token?.scope, pattern == change.name else {
                return nil
            }
            return settings
        }
        var updated: [String: Inventory.Entry<Inventory.Token>] = [:]
        if change.ifMissing == true, change.tokenSecret == nil {
            for (hash, token) in index.inventory.tokens {
                guard let current = settings(of: token.value), index.defect(ofToken: hash, now: now) == nil
                else {
                    continue
                }
                let scope = Inventory.Token.Scope.imaging(
                    pattern: change.name, settings: try change.applied(to: current))
                updated[hash] = token.updated(now: now) { $0.scope = scope }
            }
        }
        guard updated.isEmpty else {
            records.tokens = updated
            reply.existed = true
            return
        }
        let next = try change.applied(to: settings(of: suppliedToken?.value) ?? Inventory.Settings())
        try issueToken(.imaging(pattern: change.name, settings: next), next)
    }

    /// Non-nil if the site or the node to remove is not in the inventory.
    private var absenceOfRemoved: String? {
        guard let id = index.site(named: change.name)?.key else {
            return "the site list has no site \(QuotedText(change.name)) (see edgenode site list)"
        }
        guard let node = change.node,
            !index.members(.site(id)).contains(where: { [$0.node.name, $0.node.key].contains(node) })
        else { return nil }
        return "\(change.name) has 0 nodes named \(QuotedText(node)) (see edgenode site show \(change.name); "
            + "for a client node that it does not list, pass its key and --client)"
    }

    /// The token that the inventory already has for the change's secret.
    private var suppliedToken: Inventory.Entry<Inventory.Token>? {
        change.tokenSecret.flatMap { index.inventory.tokens[SiteToken.hash(of: $0)] }
    }

    private mutating func createSite(
        _ name: String, _ origin: Inventory.Site.Origin, _ settings: Inventory.Settings
    )
        -> String
    {
        let (id, secret) = Self.randomSite()
        records.sites[id] = Inventory.Entry(
            Inventory.Site(name: name, created: now, origin: origin, secret: secret, settings: settings),
            now: now)
        return id
    }

    /// Any node can claim a site's name, so an existing site gains a node only by its key.
    /// Anyone can become a candidate, so no pattern selects one, and only its key adds one to other nodes.
    private mutating func adopt(_ counting: [SignedReport], candidates: [SignedReport]) throws(CommandFailure)
    {
        var reports = counting
        if let key = change.node {
            guard index.site(named: change.name) == nil,
                let candidate = candidates.first(where: { "\($0.node)" == key })
            else { return try adopt(key: key) }
            reports.append(candidate)
        } else if reports.isEmpty {
            guard candidates.count <= 1 else {
                throw CommandFailure(
                    .usage,
                    "\(candidates.count) nodes report as \(change.name); choose one with --node KEY from edgenode fleet"
                )
            }
            reports = candidates
        }
        for (name, reports) in Dictionary(grouping: reports, by: \.report.site.name)
        where index.site(named: name) == nil {
            var settings = Inventory.Settings()
            settings.labels = Set(reports.flatMap(\.report.site.labels).filter(SiteIdentity.isLabel)).sorted()
            let id = createSite(name, .adopted, try change.applied(to: settings))
            for signed in reports { addMember(signed.node, name: signed.report.name, site: id) }
        }
        guard records.isEmpty, MemberRecord.isName(change.name) else { return }
        throw CommandFailure(
            .usage,
            index.site(named: change.name) == nil
                ? "no node outside the site list reports as \(change.name); see edgenode fleet"
                : "the site \(change.name) exists; add a node that is configured by hand with --node KEY")
    }

    private mutating func adopt(key: String) throws(CommandFailure) {
        let (id, site) = try index.existingSite(change.name)
        let node: NodeID
        do { node = try NodeID(parsing: key) } catch { throw CommandFailure(.usage, "\(error)") }
        if let other = index.member(key: "\(node)").flatMap({ index.site(id: $0.value.value.site) }) {
            throw CommandFailure(.usage, "the key is already enrolled in the site \(other.name)")
        }
        let settings = try change.applied(to: site.value.settings)
        records.sites[id] = site.updated(now: now) { $0.settings = settings }
        addMember(node, name: "node-" + Base64URL.encode(node.bytes).prefix(8), site: id)
    }

    private mutating func addMember(_ key: NodeID, name: String, site: String) {
        let node = SiteRecord.Node(key: "\(key)", name: name, enrolled: now)
        records.members[Hex.encode(Blake2b.random(16))] = Inventory.Entry(
            Inventory.Member(site: site, node: node), now: now)
    }

    /// Also revokes the site's tokens, with which a revoked machine could join under a new key.
    private mutating func revokeNodes(of id: String) throws(CommandFailure) {
        var members = index.members(.site(id))
        if let node = change.node {
            members = members.filter { [$0.node.name, $0.node.key].contains(node) }
            guard members.count == 1 else {
                throw CommandFailure(
                    .usage,
                    "\(change.name) has \(pluralize(members.count, "node")) named \(QuotedText(node)); "
                        + "use a key from edgenode site show \(change.name)")
            }
        }
        for member in members {
            for (id, var entry) in index.allMembers(.key(member.node.key)) where !entry.removed {
                // The time also ends the earlier enrollments of the key that a receipt brings later.
                entry.version = max(entry.version, now)
                records.members[id] = entry.tombstone
            }
        }
        records.tokens = index.tokens(ofSite: id).mapValues(\.tombstone)
        let used = Set(index.allMembers(.site(id)).values.compactMap(\.value.token))
        let valid = used.subtracting(records.tokens.keys).filter {
            index.defect(ofToken: $0, now: now) == nil
        }
        reply.validImagingTokens = valid.map(SiteListing.Token.id).sorted()
        reply.wasAdopted = index.allMembers(.site(id)).contains { $1.value.token == nil }
        reply.revokedNodes = members.map { [change] in SiteListing.Node($0, site: change.name) }
    }

    private mutating func revokeToken() throws(CommandFailure) {
        guard change.withNodes != true else {
            throw CommandFailure(
                .usage,
                "--with-nodes is only for client tokens; remove a site's node with edgenode site remove")
        }
        let found = index.inventory.tokens.first { SiteListing.Token.id(hash: $0.key) == change.name }
        guard let (hash, token) = found else {
            throw CommandFailure(.usage, "the site list has no such token; see the IDs in edgenode site list")
        }
        records.tokens[hash] = token.tombstone
        reply.joinedNodes = index.members(.token(hash)).map { [index] in
            SiteListing.Node($0, site: index.site(id: $0.site)?.name ?? $0.site)
        }
    }

    private mutating func issueToken(_ scope: Inventory.Token.Scope, _ settings: Inventory.Settings)
        throws(CommandFailure)
    {
        let seconds = try change.tokenLifetime()
        guard let url = settings.parent ?? address.url else {
            throw CommandFailure(
                .usage,
                "sites join over HTTPS, but this node has no certificate; run edgenode setup or edgenode tls init, "
                    + "or name a TLS proxy with --parent")
        }
        let token = SiteToken(url: url, fingerprint: address.fingerprint, secret: try secret(for: scope))
        let wanted = Inventory.Token(
            scope: scope, expires: now + seconds, singleUse: change.singleUse == true)
        // A repetition keeps the expiry of a valid token, or it would never converge.
        let repeated = suppliedToken?.updated(now: now) { [now] in
            let expires = $0.expires > now ? $0.expires : wanted.expires
            $0 = wanted
            $0.expires = expires
        }
        records.tokens[SiteToken.hash(of: token.secret)] = repeated ?? Inventory.Entry(wanted, now: now)
        reply.token = token.text
    }

    /// Returns the supplied secret if it may have this scope, or else a random one.
    private func secret(for scope: Inventory.Token.Scope) throws(CommandFailure) -> String {
        guard let secret = change.tokenSecret else {
            guard case .site(let id) = scope else { return SiteToken.randomSecret(siteID: nil) }
            return SiteToken.randomSecret(siteID: id)
        }
        guard (SiteToken.secretLength...128).contains(secret.utf8.count),
            secret.utf8.allSatisfy({ (0x21...0x7e).contains($0) })
        else {
            throw CommandFailure(
                .usage, "a token's secret has \(SiteToken.secretLength) to 128 printable ASCII characters")
        }
        guard let earlier = suppliedToken else { return secret }
        // `replace` revokes the site's tokens in the same change.
        guard !earlier.removed, change.action != .replace else {
            throw CommandFailure(
                .usage,
                "this secret cannot be used again, because site revoke, remove or replace revokes it for good; "
                    + "supply a new one")
        }
        switch (earlier.value.scope, scope) {
        case (.site(let old), .site(let new)) where old == new: return secret
        case (.site(let old), .site(let new))
        where index.inventory.sites[old]?.value.name == change.name && index.site(id: new) != nil:
            // The site was added twice, and the token is for the one that has lost.
            return secret
        case (.imaging(let old, _), .imaging(let new, _)) where old == new: return secret
        default:
            throw CommandFailure(
                .usage, "this secret is already the token of another site or pattern; supply one for each")
        }
    }
}
