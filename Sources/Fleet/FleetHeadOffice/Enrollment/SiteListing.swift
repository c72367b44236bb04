import FleetModel
import NodeTrust
import Support

/// The response of `/api/v1/sites`: the inventory, or the part that a change affected. Times are seconds since 1970.
package struct SiteListing: Codable, Sendable {
    package struct Node: Codable, Sendable {
        package let name: String
        package let key: String
        package let site: String
        package let enrolled: Int64
        package let address: String?
        /// The ID of the token with which it joined. Nil for an adopted node.
        package let joinedWith: String?
        /// True if the head office has lost the node's record, and a receipt has restored it; otherwise nil.
        package var returned: Bool?

        init(_ member: Inventory.Member, site: String) {
            (name, key, self.site) = (member.node.name, member.node.key, site)
            (enrolled, address, joinedWith) = (
                member.node.enrolled, member.node.address, member.token.map(Token.id)
            )
        }
    }

    package struct Site: Codable, Sendable {
        package enum State: String, Codable, Sendable { case pending, enrolled, adopted }

        package let name: String
        package let state: State
        package let created: Int64
        package let labels: [String]
        package let timeZone: String?
        package let certificateNames: [String]
        package let parent: String?
        package let nodes: [Node]
        /// The scope that is in effect. Both fields are nil in a response of release 0.4.0.
        package var scope: SiteScope.Mode?
        package var allow: [String]?
        /// Nil until a node has joined.
        package let ca: SiteAuthority.Kind?
        /// With the head office's CA: the networks that the nodes' certificates cover.
        package private(set) var networks: [String]?
        /// With the head office's CA: the nodes that have no certificate for their address.
        package private(set) var uncertifiedNodes: [String]?
        /// True if the site accepts the client credentials of release 0.6.0; otherwise nil.
        package let acceptsLegacyClients: Bool?
        /// The key of the nodes' certificates, as curl's `--pinnedpubkey` takes it. Nil in the list of all sites.
        package var pin: String?
        /// Only in a listing of this site alone.
        package var settings: SiteSettings?
        /// Only in the output of `edgenode site show`.
        package var machines: [MachineList.Machine]?

        init?(id: String, in index: InventoryIndex) {
            guard let site = index.site(id: id) else { return nil }
            nodes = index.members(.site(id)).map { member in
                var node = Node(member, site: site.name)
                if index.hasReturned(node: member.node.key) { node.returned = true }
                return node
            }.sorted { $0.name < $1.name }
            state = nodes.isEmpty ? .pending : nodes.contains { $0.joinedWith == nil } ? .adopted : .enrolled
            (name, created, labels, parent) = (
                site.name, site.created, site.settings.labels, site.settings.parent
            )
            (timeZone, certificateNames) = (site.settings.timeZone, site.settings.certificateNames)
            let own = index.inventory[scopeOf: id]?.value
            (scope, allow) = (own?.mode, own?.patterns)
            let isLegacy = state != .adopted && index.legacyClientAuthority(ofSite: id) != nil
            acceptsLegacyClients = isLegacy ? true : nil
            ca = index.authorityKind(ofSite: id)
            guard ca == .headOffice else { return }
            let joined = index.members(.site(id)).filter { $0.credential != nil }.map(\.node)
            networks = Set(joined.flatMap { index.networks(ofNode: $0.key) ?? [] }.map(\.description))
                .sorted()
            uncertifiedNodes =
                joined.filter { !index.isCertified($0, names: site.settings.certificateNames) }.map(\.name)
                .sorted()
        }
    }

    /// A token that can still enroll a node.
    package struct Token: Codable, Sendable {
        package let id: String
        /// A name, or the pattern of an imaging token. Empty for the token of a head office node.
        package let site: String
        package let imaging: Bool
        package let expires: Int64
        package let singleUse: Bool
        package let uses: Int
        /// For an imaging token: the scope that the sites that it creates get.
        package var scope: SiteScope.Mode?
        /// For a token of `edgenode setup --add-node`: the new node's DNS name or address.
        package private(set) var headOfficeNode: String?
        /// True for a client token; otherwise nil. The head office does not learn of its uses.
        package private(set) var client: Bool?

        package static func id(hash: String) -> String { String(hash.prefix(12)) }

        package init(hash: String, headOfficeNode: String, expires: Int64) {
            (id, site, imaging, singleUse, uses) = (Self.id(hash: hash), "", false, true, 0)
            self.expires = expires
            self.headOfficeNode = headOfficeNode
        }

        init(clientToken id: String, site: String, expires: Int64) {
            self.id = id
            self.site = site
            self.expires = expires
            imaging = false
            singleUse = false
            uses = 0
            client = true
        }

        init?(hash: String, in index: InventoryIndex, now: Int64) {
            guard let token = index.inventory.tokens[hash]?.value,
                index.defect(ofToken: hash, now: now) == nil
            else { return nil }
            switch token.scope {
            case .site(let id): (site, imaging) = (index.site(id: id)?.name ?? id, false)
            case .imaging(let pattern, _): (site, imaging) = (pattern, true)
            }
            (id, expires, singleUse) = (Self.id(hash: hash), token.expires, token.singleUse)
            uses = index.allMembers(.token(hash)).count
            scope = index.inventory[scopeOf: hash]?.value.mode
        }
    }

    package var sites: [Site] = []
    package var tokens: [Token] = []
    /// The text of a new token. It cannot be shown again.
    package var token: String?
    /// After a change: whether it has altered the inventory. Nil in a response of release 0.4.0.
    package var changed: Bool?
    /// True if the site or imaging token to add was already there; otherwise nil.
    package var existed: Bool?
    /// The names of the sites that `secureClients` has changed.
    package var securedSites: [String]?
    /// The nodes that the change has revoked.
    package var revokedNodes: [Node]?
    /// Whether the site of `revokedNodes` may also have a login or membership that was created by hand.
    package var wasAdopted: Bool?
    /// The IDs of the imaging tokens that the site's nodes have used, and that can still create sites.
    package var validImagingTokens: [String]?
    /// After a token is revoked: the nodes that joined with it and remain enrolled.
    package var joinedNodes: [Node]?
    /// After a token of `edgenode setup --add-node` is revoked: the key of the node that has joined with it.
    package var joinedHeadOfficeNode: String?
    /// After a client token is revoked: the name of its site.
    package var clientTokenSite: String?
    /// The client nodes that the change has removed.
    package var removedClientNodes: [KnownClientNode]?
    /// After a change: the names of the head office nodes that have not stored it.
    package var notReplicatedTo: [String]?
    /// After a change: the same for the operator, with its consequence. In a list: the tokens that may be missing.
    package var notes: [String]?

    package init() {}

    /// Completes the scopes with the head office's settings.
    func applying(_ defaults: SiteScope) -> SiteListing {
        var listing = self
        for (index, site) in sites.enumerated() {
            listing.sites[index].scope = site.scope ?? defaults.mode ?? .all
            listing.sites[index].allow = Set((site.allow ?? []) + defaults.patterns).sorted()
        }
        for (index, token) in tokens.enumerated() where token.imaging {
            listing.tokens[index].scope = token.scope ?? defaults.mode ?? .all
        }
        return listing
    }

    /// Adds the client tokens that are still valid.
    /// - Parameter ids: nil for all sites.
    mutating func addClientTokens(ofSites ids: [String]?, in index: InventoryIndex, now: Int64) {
        let sites = index.directory.sites.values.filter { ids?.contains($0.id) ?? true }
        for site in sites.sorted(by: { $0.name < $1.name }) {
            let unexpired = index.clientTokens(ofSite: site.id).filter { $0.expires > now }
            guard !unexpired.isEmpty else { continue }
            let revoked = Set(index.clientRevocations(ofSite: site.id).tokens)
            tokens += unexpired.filter { !revoked.contains($0.id) }.map {
                Token(clientToken: $0.id, site: site.name, expires: $0.expires)
            }
        }
    }

    mutating func list(sites ids: [String], tokens hashes: [String], in index: InventoryIndex, now: Int64) {
        sites = ids.compactMap { Site(id: $0, in: index) }.sorted { $0.name < $1.name }
        tokens = hashes.compactMap { Token(hash: $0, in: index, now: now) }
            .sorted { ($0.site, $0.expires, $0.id) < ($1.site, $1.expires, $1.id) }
    }
}

extension InventoryIndex {
    func existingSite(_ name: String) throws(CommandFailure) -> Sites.Element {
        guard let site = site(named: name) else {
            throw CommandFailure(
                .usage, "the site list has no site \(QuotedText(name)); see edgenode site list")
        }
        return site
    }

    func tokens(ofSite id: String) -> [String: Inventory.Entry<Inventory.Token>] {
        inventory.tokens.filter { $1.value.scope == .site(id: id) }
    }
}
