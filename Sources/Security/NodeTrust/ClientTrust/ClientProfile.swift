import Support

/// The facts that a client node learns from a member. Its own login is the only secret among them.
package struct ClientProfile: Codable, Sendable, Equatable {
    package struct Member: Codable, Sendable, Equatable {
        package var key: String
        package var name: String?
        /// The member's client listener as `host:port`. Nil if the sender does not know it, as for a member that has been
        /// off since the sender started, or that cannot serve client nodes.
        package var address: String?

        package init(key: String, name: String? = nil, address: String? = nil) {
            self.key = key
            self.name = name
            self.address = address
        }
    }

    package static let path = "/api/v1/clients/self"
    /// The status of the response to a client node that was removed.
    package static let removedStatus = 410
    /// The status with which a member that was itself removed answers every request of a client node.
    package static let memberRemovedStatus = 503

    /// See `ClientToken.site`.
    package var site: String
    package var labels: [String] = []
    /// The site's IANA time zone.
    package var timeZone: String?
    /// Whether the members are the nodes of an enrolled site, which decides the commands that remedies name.
    package var isEnrolledSite = false
    /// Nil if the sender runs release 0.6.0.
    package var roster: MemberRoster?
    /// The node's `SignedLogin`. Nil if the sender runs release 0.6.0.
    package var signedLogin: String?
    /// The tag, the CA as PEM, and the login of the current `LegacyClientAuthority`. Without one, they are the roster's tag, an
    /// empty text and `signedLogin`.
    package var tag: ClientTag
    package var certificate: String
    package var login: String
    /// The key of the member that has sent this profile.
    package var sender: String
    /// Sorted by the bytes of their keys, including the sender.
    package var members: [Member] = []
    /// The members that were removed or are not trusted. An address is the last known one, and no member has it now.
    package var removedMembers: [Member] = []
    /// The keys whose rollouts the members accept.
    package var signers: [String] = []
    /// The site's settings that apply to a client node, in the order of rising precedence. No layer is empty.
    package var settings: [SettingsLayer] = []
    /// The registries and modules that this client node may use.
    package var setup: ClientSetupInfo
    /// The modules that each checksum database of `setup` covers, by its name. One without an entry covers all.
    package var sumDatabasePatterns: [String: [String]]?
    /// Nil if the site has the default sources, or if the sender runs release 0.6.0.
    package var sources: ContentSources?
    /// The UDP port on which the sender answers a `DiscoveryQuery`.
    package var discoveryPort: Int?

    package init(
        site: String, tag: ClientTag, certificate: String, login: String, sender: String,
        setup: ClientSetupInfo
    ) {
        self.site = site
        self.tag = tag
        self.certificate = certificate
        self.login = login
        self.sender = sender
        self.setup = setup
    }

    /// 16 bytes that change whenever the profile does, apart from the sender, its copy of the certificate and the logins.
    package var hash: [UInt8] {
        var hashed = self
        hashed.certificate = ""
        hashed.login = ""
        hashed.signedLogin = nil
        // A client node of release 0.6.0 computes the hash without these.
        if roster?.acceptsLegacy == true {
            hashed.roster = nil
            hashed.sources = nil
        }
        hashed.sender = ""
        hashed.discoveryPort = nil
        return Array(SHA256.hash(JSONCoding.canonical(hashed)).prefix(16))
    }
}
