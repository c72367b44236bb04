import Glibc
import NodeTrust
import Problems
import Support

/// What a client node saves when it joins a site or a cluster (Sources/Fleet/state-formats.md).
package struct ClientEnrollment: Codable, Sendable, Equatable {
    /// The paths in `client/` of a data directory.
    package struct Files: Sendable {
        package let directory: String

        package init(dataDirectory: String) { directory = dataDirectory + "/client" }

        package var enrollment: String { directory + "/enrollment.json" }

        /// The new node key of a join, until it has replaced the current one.
        package func pendingKey(id: String) -> String { "\(directory)/pending-\(id).key" }
    }

    package static let addressLimit = 80
    private static let currentVersion = 1

    /// The content of a client node's `site/enrollment.json`. Releases up to 0.5.0 refuse to run with its version. They
    /// would otherwise run without a parent, and request the site's private modules from a public proxy.
    package static let downgradeGuard = Array(
        """
        {"version":1000,"note":"This is a client node; see client/enrollment.json.","id":"","key":"","login":"",\
        "profile":{"site":{"id":"","name":"","labels":[],"certificateNames":[],"nodes":[]},"secret":"","parents":[],\
        "signers":[],"registryHosts":[],"hostedContent":[]}}

        """.utf8)

    private var version = ClientEnrollment.currentVersion
    /// Identifies the token and the machine, so that a repeated `edgenode join` is recognized.
    package var id: String
    /// The node's public key.
    package var key: String
    /// The name under which the node has joined.
    package var name: String
    /// The latest profile, which contains the node's logins.
    package var profile: ClientProfile
    /// Both are nil while the node has met only members of release 0.6.0. They outlast the profile of such a member.
    package var trust: MemberTrust?
    package var signedLogin: String?
    /// Where to look for the site's nodes, as `host:port`, in the order of preference.
    package var addresses: [String]
    /// The machine that has joined, which tells a clone from the original. Nil if it has no permanent ID.
    package var machine: MachineIdentity?
    /// The proxy for upstreams. The site's nodes are never reached through it.
    package var proxy: SavedProxy?

    package init(id: String, key: String, name: String, profile: ClientProfile, addresses: [String]) {
        self.id = id
        self.key = key
        self.name = name
        self.profile = profile
        self.addresses = addresses
    }

    /// Returns the enrollment with a newer profile.
    /// - Parameters:
    ///   - address: where the profile's sender has answered. The profile may list it under another address.
    ///   - proof: that of the sender. Without one, anyone who has the members' secret may have sent the profile.
    package func updated(with next: ClientProfile, from address: String, proof: MemberProof? = nil)
        -> ClientEnrollment
    {
        var updated = self
        updated.profile = next
        if let proof { updated.trust?.learn(from: next, proof: proof) }
        if trust == nil { updated.trust = MemberTrust(adopting: next) }
        if proof != nil || signedLogin == nil { updated.signedLogin = next.signedLogin }
        // Each member has its own copy of the same CA.
        if next.tag == profile.tag { updated.profile.certificate = profile.certificate }
        let removed = Set(next.removedMembers.compactMap(\.address))
        // Earlier addresses stay, because the sender may not know a member that is off, or may list an address that this
        // machine cannot reach.
        let listed = next.members.compactMap(\.address)
        let earlier = addresses.filter { !listed.contains($0) && !removed.contains($0) }
        var seen: Set<String> = []
        let distinct = (listed + [address] + earlier.prefix(ClientToken.addressLimit)).filter {
            SiteRecord.Node.isAddress($0) && seen.insert($0).inserted
        }
        updated.addresses = Array(distinct.prefix(Self.addressLimit))
        return updated
    }

    /// The tags by which the site's nodes are found.
    package var tags: [ClientTag] {
        guard let trust else { return [profile.tag] }
        return trust.acceptsLegacy && profile.tag != trust.tag ? [trust.tag, profile.tag] : [trust.tag]
    }

    /// Whether the data directory is that of a client node, even if its enrollment is damaged. Blocks.
    package static func exists(in dataDirectory: String) -> Bool {
        let paths = [
            Files(dataDirectory: dataDirectory).enrollment, IdentityRecord.clientPath(in: dataDirectory),
        ]
        return paths.contains { path in
            var status = stat()
            return lstat(path, &status) == 0
        }
    }

    /// Compares the enrollment's file with its copy. Blocks.
    package static func file(in dataDirectory: String, copy: [UInt8]?) -> RecoverableFile {
        RecoverableFile(Files(dataDirectory: dataDirectory).enrollment, copy: copy) { bytes in
            guard let found = try? JSONCoding.decode(ClientEnrollment.self, from: bytes) else { return false }
            return found.version == currentVersion && (try? found.validate()) != nil
        }
    }

    /// Returns nil if this is not a client node, or if this user may not enter its data directory. A damaged enrollment
    /// is read from its copy. Blocks.
    package static func read(in dataDirectory: String) throws(ConfigurationError) -> ClientEnrollment? {
        guard exists(in: dataDirectory) else { return nil }
        let record = IdentityRecord.read(from: IdentityRecord.clientPath(in: dataDirectory))
        if let bytes = file(in: dataDirectory, copy: record?.enrollment).bytes,
            let found = try? JSONCoding.decode(ClientEnrollment.self, from: bytes),
            found.version == currentVersion
        {
            return found
        }
        struct Versioned: Decodable { let version: Int }
        let path = Files(dataDirectory: dataDirectory).enrollment
        guard let stored = try? StateFile(path).read(Versioned.self), stored.version > currentVersion else {
            throw corruption(in: dataDirectory)
        }
        let issue = ConfigurationIssue(
            .document, key: "", "was written by a later release; upgrade this node")
        throw ConfigurationError(file: path, issues: [issue])
    }

    /// Throws if no node could start with the settings of this enrollment.
    package func validate(sections: SectionList = .installed) throws(ConfigurationError) {
        let source = ConfigurationSource(
            document: try ConfigurationDocument("", file: nil, dropIns: []), file: nil,
            environment: ["HOME": "/"], sections: sections, site: .client(self))
        _ = try source.parse()
    }

    static func corruption(in dataDirectory: String) -> ConfigurationError {
        let file = Files(dataDirectory: dataDirectory).enrollment
        return ConfigurationError(Problem(.clientEnrollmentCorrupt, subject: file))
    }
}
