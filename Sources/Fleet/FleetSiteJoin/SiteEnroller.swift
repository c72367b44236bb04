import Access
import AutoTLS
import Certificates
import ClientJoin
import FleetModel
import Glibc
import Gossip
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeTrust
import Support
import Upstream

/// Enrolls this node in a site. An attempt that fails or is interrupted can be repeated, also with a single-use token.
package struct SiteEnroller: Sendable {
    /// The options of `edgenode join`.
    package struct Options: Sendable {
        /// The name of the site to create, for a token that enrolls many sites.
        package var site: String?
        package var newKey = false
        /// The proxy that the node saves once the head office has answered.
        package var proxy: SavedProxy?

        package init() {}
    }

    package struct Outcome: Sendable {
        package enum Change: Sendable, Equatable {
            case joined
            /// The node stays enrolled, and has saved another proxy, URL or CA for the head office.
            case connection
            case unchanged
            /// The node stays enrolled, but the head office could not confirm that.
            case unconfirmed(reason: String)
        }

        package let enrollment: SiteEnrollment
        package let change: Change
    }

    /// Whether the node's enrollment was made on another machine.
    package let isClone: Bool
    private let configuration: NodeConfiguration
    private let token: SiteToken
    private let options: Options
    private let base: UpstreamURL
    private let name: String
    private let machine: MachineIdentity?
    private let id: String

    private var data: DataDirectory { DataDirectory(configuration.node.dataDirectory) }
    private var files: SiteEnrollment.Files { SiteEnrollment.Files(dataDirectory: data.path) }
    /// The new node key, until the head office has accepted it.
    private var pendingKey: String { files.pendingKey(id: id) }

    /// Checks that the node can join. Blocks.
    package init(_ token: SiteToken, options: Options = Options(), configuration: NodeConfiguration) throws {
        guard let name = configuration.node.shownName else {
            throw CommandFailure(
                .configuration, "the host name is not a valid node name; change it, or set node.name")
        }
        try configuration.checkIsNoClientNode()
        self.configuration = configuration
        self.token = token
        self.name = name
        self.options = options
        base = try UpstreamURL(parsing: token.url)
        let machineID = (try? TextFile("/etc/machine-id").text) ?? ""
        let parts = [token.secret, options.site ?? name, name, machineID, configuration.node.dataDirectory]
        let id = String(SiteToken.hash(of: parts.joined(separator: "\n")).prefix(32))
        let machine = LocalMachine.identity()
        self.id = id
        self.machine = machine
        isClone =
            configuration.enrollment?.isFromAnotherMachine(than: machine, name: name, joinID: id) ?? false
        let cluster = ClusterDirectory(data)
        guard !cluster.isJoined || cluster.isGenerated && configuration.cluster.kubernetesSecret != nil else {
            throw CommandFailure(
                .configuration, "this node is a member of a cluster. " + cluster.leaving("join a site"))
        }
        let tls = configuration.tlsDirectory
        if tls.isIssuer, let own = tls.authority, own.fingerprint == token.fingerprint {
            throw CommandFailure(
                .usage, "this node is the head office; run the command on a node of the site")
        }
        if let problem = HostsFile.problem(resolving: base.origin.host) {
            throw CommandFailure(.configuration, problem)
        }
    }

    /// Enrolls the node and saves the result. A node that is already in the token's site keeps its key and its login.
    package func enroll() async throws -> Outcome {
        let (client, currentClient) = try await clients()
        var site = options.site
        if let current = configuration.enrollment, !options.newKey, !isClone,
            try await StateFile.onThread({ "\(try data.loadOrCreateKey().id)" }) == current.key
        {
            do {
                if let outcome = try await keep(current, currentClient) { return outcome }
            } catch is HeadOfficeClient.Refusal {
                // A node that was removed must not return under a derived name by repeating its command.
                if current.id == id { site = site ?? current.profile.site.name }
            }
        }
        let authority = try await authority(client)
        let key = try await StateFile.onThread { try loadKey() }
        var enrollment = try await client.trusting(authority) { [site] in
            try await join($0, key: key, site: site)
        }
        enrollment.authority = authority
        enrollment.machine = machine
        enrollment.proxy = options.proxy
        _ = try await StateFile.onThread { [enrollment] in try enrollment.save(in: data) }
        return Outcome(enrollment: enrollment, change: .joined)
    }

    /// Returns the clients for a new enrollment and for the present one. A distributed proxy serves only its own site,
    /// and only while it works.
    private func clients() async throws -> (new: HeadOfficeClient, current: HeadOfficeClient) {
        let client = try await StateFile.onThread { try HeadOfficeClient(configuration) }
        guard var plain = configuration.withoutDistributedProxy() else { return (client, client) }
        if options.proxy != configuration.enrollment?.proxy {
            plain.upstream.systemProxies = []
            if let proxy = options.proxy { plain.upstream.addDefault(proxy) }
        }
        let plainClient = try await StateFile.onThread { [plain] in try HeadOfficeClient(plain) }
        do {
            if let current = configuration.enrollment { _ = try await client.profile(for: current) }
        } catch is CommandFailure {
            return (plainClient, plainClient)
        } catch is HeadOfficeClient.Refusal {
            // The proxy works.
        }
        let site = try await StateFile.onThread { SavedSettings.read(for: configuration).site }
        return (site.map(token.isTagged) == true ? client : plainClient, client)
    }

    /// Returns nil if the token is for another head office. No request changes the node's login, which an undetected
    /// clone shares with its original.
    /// - Throws: `HeadOfficeClient.Refusal` if the node was removed, or if the token is not for its site.
    private func keep(_ current: SiteEnrollment, _ client: HeadOfficeClient) async throws -> Outcome? {
        let isOwnToken = current.id == id || token.isTagged(siteID: current.profile.site.id)
        let hasSameAuthority =
            Certificate.all(pem: current.authority ?? "").first?.fingerprint == token.fingerprint
        let hasSameRoute = hasSameAuthority && current.parents.contains(token.url)
        guard isOwnToken || hasSameRoute || hasSameAuthority && token.fingerprint != nil else { return nil }

        var rerouted: SiteEnrollment?
        do {
            _ = try await client.profile(for: current)
        } catch let failure as CommandFailure where failure.status == .unavailable {
            do {
                if !hasSameRoute { rerouted = try await reroute(current, client) }
            } catch is CommandFailure where current.id == id {
                // The token is older than the saved URLs and CA.
            }
            if rerouted == nil {
                guard isOwnToken else { throw failure }
                return Outcome(enrollment: current, change: .unconfirmed(reason: failure.message))
            }
        }
        if !isOwnToken {
            let key = try await StateFile.onThread { try data.loadOrCreateKey() }
            _ = try await client.join(request(key: key, login: current.login, site: options.site), at: base)
        }
        let saved = try await StateFile.onThread { [rerouted] in try record(rerouted: rerouted) ?? current }
        let hasChanged = rerouted != nil || saved.proxy != current.proxy
        return Outcome(enrollment: saved, change: hasChanged ? .connection : .unchanged)
    }

    /// Returns the enrollment with the token's URL and CA, once the head office has accepted the node's login there.
    private func reroute(_ current: SiteEnrollment, _ client: HeadOfficeClient) async throws -> SiteEnrollment
    {
        var next = current
        next.url = token.url
        next.authority = try await authority(client)
        _ = try await client.trusting(next.authority) { [next] in try await $0.profile(for: next) }
        return next
    }

    /// Updates the enrollment on disk, whose profile the running node may have replaced in the meantime. Blocks.
    private func record(rerouted: SiteEnrollment?) throws -> SiteEnrollment? {
        guard let saved = try SiteEnrollment.read(in: data.path) else { return nil }
        var next = saved
        next.id = id
        next.machine = saved.machine ?? machine
        next.proxy = options.proxy
        if let rerouted {
            next.url = rerouted.url
            next.authority = rerouted.authority
        }
        if next != saved { try next.save(in: data) }
        return next
    }

    /// Returns the head office's CA as PEM, or nil if it has the operator's own certificate.
    private func authority(_ client: HeadOfficeClient) async throws -> String? {
        guard let fingerprint = token.fingerprint else { return nil }
        return try await client.authority(of: base, fingerprint: fingerprint).pem
    }

    private func loadKey() throws -> NodeKey {
        mkdir(files.directory, 0o700)
        if configuration.keepsKeyWhenJoining, !options.newKey, !isClone { return try data.loadOrCreateKey() }
        if let key = try? NodeKeyFile.load(from: pendingKey) { return key }
        // A damaged key would block every further attempt with this token.
        _ = DamagedFile.setAside(pendingKey)
        return try NodeKeyFile.loadOrCreate(at: pendingKey)
    }

    private func request(key: NodeKey, login: String, site: String?) -> JoinRequest {
        var request = JoinRequest(
            token: token.secret, key: "\(key.id)", name: name, credentialHash: SiteToken.hash(of: login))
        request.site = site
        request.address = ClusterAddresses(configuration.cluster).own().first?.description
        request.acceptsCertificate = true
        request.signature = Base64URL.encode(key.sign(request.signedBytes))
        return request
    }

    private func join(_ client: HeadOfficeClient, key: NodeKey, site: String?) async throws -> SiteEnrollment
    {
        let login = AccessToken.sitePrefix + Base64URL.encode(Blake2b.random(32))
        let request = request(key: key, login: login, site: site)
        let profile: SiteProfile
        do { profile = try await client.join(request, at: base) } catch let refusal
            as HeadOfficeClient.Refusal
        {
            unlink(pendingKey)
            throw CommandFailure(.noPermission, "the head office refused to enroll this node: \(refusal)")
        }
        var enrollment = SiteEnrollment(id: id, key: request.key, login: login, profile: profile)
        if !profile.parents.contains(token.url) { enrollment.url = token.url }
        return try await client.certifying(enrollment, at: token.url, extending: true)
    }
}

extension SiteEnrollment {
    /// If either machine is unknown, another node name counts as a clone, because a new key never locks out the original.
    /// - Parameter joinID: identifies the token, the name and the machine ID of the current attempt.
    func isFromAnotherMachine(than current: MachineIdentity?, name: String, joinID: String) -> Bool {
        if let machine, let current { return !machine.matches(current) }
        return id != joinID && profile.site.nodes.contains { $0.key == key && $0.name != name }
    }
}

extension NodeConfiguration {
    /// A node that was set up by hand keeps the key by which others know it. Any other key may be a copy from a disk
    /// image, or may have been revoked.
    var keepsKeyWhenJoining: Bool {
        if case .memberList = mode.cluster { return true }
        return !mode.isEnrolled && (!mode.parents.isEmpty || hostsContent)
    }
}
