import Gossip
import NodeTrust
import Support

/// Why the head office does not enroll a node.
package enum JoinRefusal: Error, Equatable, CustomStringConvertible {
    case invalid(String)
    /// The token cannot be used, for a reason that follows "the token".
    case token(String)
    case site(String)
    case keyInUse(site: String)

    package var description: String {
        switch self {
        case .invalid(let reason), .site(let reason): reason
        case .token(let defect):
            "the token \(defect); get a new one at the head office with edgenode site token or edgenode site add"
        case .keyInUse(let site):
            "this node's key is enrolled in the site \(site); on a clone, add --new-key; to move the machine, first "
                + "run at the head office: edgenode site replace \(site) --node NAME"
        }
    }
}

extension InventoryIndex {
    package static let siteLimit = 16_384
    package static let nodesPerSiteLimit = 64
    private static let nameLength = 63

    /// Returns the change that enrolls a node. Repeating a request changes nothing.
    /// - Parameters:
    ///   - newSite: random values, which are used if the token creates a site.
    ///   - isReported: returns whether a node outside the inventory reports under a site name.
    package func join(
        _ request: JoinRequest, now: Int64, newSite: (id: String, secret: String),
        isReported: (String) -> Bool
    ) throws(JoinRefusal) -> Inventory {
        try request.validate()
        let hash = SiteToken.hash(of: request.token)
        let (id, current) = (
            String(SiteToken.hash(of: request.key + hash).prefix(32)), member(key: request.key)
        )
        var change = Inventory()
        guard members(.credential(request.credentialHash)).allSatisfy({ $0.node.key == request.key }) else {
            throw .invalid("another node has the same bearer token")
        }
        if let current, current.value.value.credential == request.credentialHash, current.key != id,
            covers(token: hash, siteID: current.value.value.site, request)
        {
            // The node asks whether another token is for its own site.
            return change
        }
        if let current, current.key == id, inventory.tokens[hash]?.removed == false {
            // Another device from the same image may have a copy of the key.
            let member = current.value.value
            let isOtherDevice =
                member.credential != request.credentialHash && member.node.name != request.name
            if let name = site(id: member.site)?.name,
                request.chosenSite.map({ $0 != name }) ?? isOtherDevice,
                case .imaging? = inventory.tokens[hash]?.value.scope
            {
                throw .keyInUse(site: name)
            }
            change.members[id] = current.value.updated(now: now) {
                $0.credential = request.credentialHash
                $0.node.name = request.name
                $0.node.address = request.address ?? $0.node.address
            }
            return change
        }
        if let defect = defect(ofToken: hash, now: now) { throw .token(defect) }
        guard inventory.members[id] == nil, let token = inventory.tokens[hash]?.value else {
            throw .token("is no longer valid for this node")
        }
        var siteID = newSite.id
        switch token.scope {
        case .site(let id): siteID = id
        case .imaging(let pattern, let settings):
            let name = newSiteName(for: request, pattern: TextPattern(pattern))
            try checkNewSite(name, pattern: pattern, isReported: isReported)
            let site = Inventory.Site(
                name: name, created: now, origin: .imaged, secret: newSite.secret, settings: settings)
            change.sites[siteID] = Inventory.Entry(site, now: now)
            change[scopeOf: siteID] = inventory[scopeOf: hash]
        }
        if let other = current?.value.value.site, other != siteID, let name = site(id: other)?.name {
            throw .keyInUse(site: name)
        }
        guard current != nil || members(.site(siteID)).count < Self.nodesPerSiteLimit else {
            throw .site(
                "the site already has \(Self.nodesPerSiteLimit) nodes; remove one with edgenode site remove --node"
            )
        }
        let node = SiteRecord.Node(
            key: request.key, name: request.name, enrolled: now, address: request.address)
        change.members = allMembers(.key(request.key)).mapValues(\.tombstone)
        change.members[id] = Inventory.Entry(
            Inventory.Member(site: siteID, node: node, token: hash, credential: request.credentialHash),
            now: now)
        return change
    }

    /// Whether a token that is not revoked is for this site, or could have created it. It may have expired.
    private func covers(token hash: String, siteID: String, _ request: JoinRequest) -> Bool {
        guard let token = inventory.tokens[hash], !token.removed, let name = site(id: siteID)?.name else {
            return false
        }
        switch token.value.scope {
        case .site(let id): return id == siteID
        case .imaging(let pattern, _):
            return request.chosenSite ?? name == name && TextPattern(pattern).matches(name)
        }
    }

    /// Devices that are flashed from one image have the same host name. If it is taken, the site's name gets a part of
    /// the key's hash, as close to the end as the pattern allows. A pattern without `*` leaves no room for it.
    private func newSiteName(for request: JoinRequest, pattern: TextPattern) -> String {
        if let chosen = request.chosenSite { return chosen }
        let name = request.name
        guard !allSites(named: name).isEmpty, pattern.matches(name) else { return name }
        let suffix = "-" + SiteToken.hash(of: request.key).prefix(6)
        let excess = max(0, name.count + suffix.count - Self.nameLength)
        for end in (excess...name.count).reversed() {
            let candidate = String(name.prefix(end - excess)) + suffix + String(name.dropFirst(end))
            if pattern.text.contains("*"), pattern.matches(candidate) { return candidate }
        }
        return name
    }

    /// An imaging token is on many machines. If it could enter a site, even one that it created, any of those
    /// machines could obtain that site's secret and report for it.
    private func checkNewSite(_ name: String, pattern: String, isReported: (String) -> Bool)
        throws(JoinRefusal)
    {
        guard MemberRecord.isName(name), TextPattern(pattern).matches(name) else {
            throw .site(
                "the token is for sites named \(pattern), not \(QuotedText(name)); use --site or change the host name"
            )
        }
        let remedy: String? =
            if site(named: name) != nil {
                "If this machine replaces that site's node, run at the head office: edgenode site replace \(name)"
            } else if isReported(name) {
                "If this machine already reports under it, run at the head office: edgenode site adopt \(name)"
            } else if !allSites(named: name).isEmpty {
                "To use it again, run at the head office: edgenode site add \(name)"
            } else {
                nil
            }
        if let remedy {
            throw .site(
                "the name \(name) is or was in use, and this token only creates new sites; "
                    + "choose another name with --site. \(remedy)")
        }
        guard
            inventory.sites.count < Self.siteLimit
                || inventory.sites.values.count(where: { !$0.removed }) < Self.siteLimit
        else {
            throw .site("the head office has \(Self.siteLimit) sites; remove some with edgenode site remove")
        }
    }
}

extension JoinRequest {
    /// The name from `--site`. Without that option, release 0.4.0 sends the node's name.
    fileprivate var chosenSite: String? { site == name && acceptsCertificate == nil ? nil : site }

    fileprivate func validate() throws(JoinRefusal) {
        guard let node = try? NodeID(parsing: key), "\(node)" == key,
            node.isValid(Base64URL.decode(signature) ?? [], of: signedBytes)
        else { throw .invalid("the request is not signed by the node's key") }
        guard MemberRecord.isName(name) else {
            throw .invalid(
                "invalid node name \(QuotedText(name)); set node.name to letters, digits, dots and dashes")
        }
        guard (try? Digest(parsing: "sha256:" + credentialHash))?.hex == credentialHash else {
            throw .invalid("the hash of the bearer token is invalid")
        }
        guard address.map(SiteRecord.Node.isAddress) != false else {
            throw .invalid("invalid node address; set cluster.advertise to host:port")
        }
    }
}
