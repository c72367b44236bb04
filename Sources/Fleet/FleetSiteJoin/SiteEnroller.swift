import Access
import AutoTLS
import Certificates
import FleetModel
import Glibc
import Gossip
import NodeCluster
import NodeConfig
import NodeEnvironment
import Support
import Upstream

/// Enrolls this node in a site. An attempt that fails or is interrupted can be repeated, also with a single-use token.
package struct SiteEnroller: Sendable {
    private let configuration: NodeConfiguration
    private let token: SiteToken
    private let base: UpstreamURL
    private let name: String
    private let site: String
    private let id: String

    private var data: DataDirectory { DataDirectory(configuration.node.dataDirectory) }
    private var files: SiteEnrollment.Files { SiteEnrollment.Files(dataDirectory: data.path) }
    /// The new node key, until the head office has accepted it.
    private var pendingKey: String { files.pendingKey(id: id) }

    /// Checks that the node can join. Blocks.
    /// - Parameter site: the name of the site to create, for a token that enrolls many sites.
    package init(_ token: SiteToken, site: String?, configuration: NodeConfiguration) throws {
        guard let name = configuration.node.shownName else {
            throw CommandFailure(
                .configuration, "the host name is not a valid node name; change it, or set node.name")
        }
        self.configuration = configuration
        self.token = token
        self.name = name
        self.site = site ?? name
        base = try UpstreamURL(parsing: token.url)
        let machine = (try? TextFile("/etc/machine-id").text) ?? ""
        let parts = [token.secret, self.site, name, machine, configuration.node.dataDirectory]
        id = String(SiteToken.hash(of: parts.joined(separator: "\n")).prefix(32))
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

    /// Enrolls the node and saves the result.
    package func enroll() async throws -> SiteEnrollment {
        let client = try await StateFile.onThread { try HeadOfficeClient(configuration) }
        if let current = try await refreshed(client) {
            try await StateFile.onThread { _ = try current.save(in: data) }
            return current
        }
        var authority: String?
        if let fingerprint = token.fingerprint {
            authority = try await client.authority(of: base, fingerprint: fingerprint).pem
        }
        let key = try await StateFile.onThread { try loadKey() }
        var enrollment = try await client.trusting(authority) { try await join($0, key: key) }
        enrollment.authority = authority
        _ = try await StateFile.onThread { [enrollment] in try enrollment.save(in: data) }
        return enrollment
    }

    /// Returns the current enrollment if it was made with the same token on the same machine, and is still valid.
    private func refreshed(_ client: HeadOfficeClient) async throws -> SiteEnrollment? {
        guard let current = configuration.enrollment, current.id == id,
            try await StateFile.onThread({ "\(try data.loadOrCreateKey().id)" }) == current.key
        else { return nil }
        do { return try await client.refreshing(current) } catch is HeadOfficeClient.Refusal { return nil }
    }

    private func loadKey() throws -> NodeKey {
        mkdir(files.directory, 0o700)
        if configuration.keepsKeyWhenJoining { return try data.loadOrCreateKey() }
        if let key = try? NodeKeyFile.load(from: pendingKey) { return key }
        // A damaged key would block every further attempt with this token.
        _ = DamagedFile.setAside(pendingKey)
        return try NodeKeyFile.loadOrCreate(at: pendingKey)
    }

    private func join(_ client: HeadOfficeClient, key: NodeKey) async throws -> SiteEnrollment {
        let login = AccessToken.sitePrefix + Base64URL.encode(Blake2b.random(32))
        var request = JoinRequest(
            token: token.secret, key: "\(key.id)", name: name, credentialHash: SiteToken.hash(of: login))
        request.site = site
        request.address = ClusterAddresses(configuration.cluster).own().first?.description
        request.acceptsCertificate = true
        request.signature = Base64URL.encode(key.sign(request.signedBytes))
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

extension NodeConfiguration {
    /// A node that was set up by hand keeps the key by which others know it. Any other key may be a copy from a disk
    /// image, or may have been revoked.
    var keepsKeyWhenJoining: Bool {
        if case .memberList = mode.cluster { return true }
        return !mode.isEnrolled && (!mode.parents.isEmpty || !hostedTables.isEmpty)
    }
}
