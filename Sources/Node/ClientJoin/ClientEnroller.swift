import Bandwidth
import Glibc
import Gossip
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeTrust
import Support
import Upstream

/// Makes this machine a client node. An attempt that fails or is interrupted can be repeated.
package struct ClientEnroller: Sendable {
    /// The options of `edgenode join`.
    package struct Options: Sendable {
        package var newKey = false
        /// The proxy that the node saves for its upstreams.
        package var proxy: SavedProxy?
        /// Whether to check the token and save nothing.
        package var isDryRun = false

        package init() {}
    }

    package struct Outcome: Sendable {
        package let enrollment: ClientEnrollment
        /// Whether the machine has joined with a new key.
        package var isNew = false
        /// Set if the machine stays enrolled, but no node of the site could confirm that.
        package var unconfirmedReason: String?
    }

    /// The result of the TLS handshakes with one address.
    private typealias Contact = Result<SiteServer, SiteServer.Failure>

    /// Whether the node's enrollment was made on another machine.
    package let isClone: Bool
    private let configuration: NodeConfiguration
    private let token: ClientToken
    private let options: Options
    private let name: String
    private let machine: MachineIdentity?
    private let id: String

    private var data: DataDirectory { DataDirectory(configuration.node.dataDirectory) }
    private var files: ClientEnrollment.Files { ClientEnrollment.Files(dataDirectory: data.path) }

    /// Checks that the node can join. Blocks.
    package init(_ token: ClientToken, options: Options, configuration: NodeConfiguration) throws {
        guard let name = configuration.node.shownName else {
            throw CommandFailure(
                .configuration, "the host name is not a valid node name; change it, or set node.name")
        }
        try Self.checkIsNoMember(configuration)
        let machineID = (try? TextFile("/etc/machine-id").text) ?? ""
        let parts = [token.grant, name, machineID, configuration.node.dataDirectory]
        id = String(SiteToken.hash(of: parts.joined(separator: "\n")).prefix(32))
        machine = LocalMachine.identity()
        self.configuration = configuration
        self.token = token
        self.options = options
        self.name = name
        isClone = configuration.clientEnrollment?.isFromAnotherMachine(than: machine, name: name) ?? false
    }

    /// A member has secrets and content that a client node must not have, and others depend on it.
    private static func checkIsNoMember(_ configuration: NodeConfiguration) throws(CommandFailure) {
        let data = DataDirectory(configuration.node.dataDirectory)
        let cluster = ClusterDirectory(data)
        let reason: String
        if configuration.mode.isEnrolled {
            let directory = SiteEnrollment.Files(dataDirectory: data.path).directory
            reason =
                "this machine is a node of a site. To make it a client node, remove it at the head office, stop it, "
                + "and delete \(directory)"
        } else if cluster.isJoined {
            reason = "this machine is a member of a cluster. " + cluster.leaving("make it a client node")
        } else if configuration.mode.cluster.list != nil {
            reason =
                "this machine is a member of a cluster. To make it a client node, remove [[cluster.member]]"
        } else if configuration.hostsContent {
            reason = "this node hosts images or modules, which a client node cannot do"
        } else {
            return
        }
        throw CommandFailure(
            .configuration,
            reason + "\nto configure only its own clients, run: sudo edgenode clients configure")
    }

    /// Enrolls the node and saves the result. A node that is already in the token's site keeps its key and its login.
    package func enroll() async throws -> Outcome {
        let outcome = if let kept = try await keep() { kept } else { try await join() }
        guard !options.isDryRun, outcome.enrollment != configuration.clientEnrollment else { return outcome }
        _ = try await StateFile.onThread { [enrollment = outcome.enrollment] in
            try enrollment.validate()
            return try IdentityFiles(data).save(enrollment, isRefresh: false)
        }
        return outcome
    }

    /// Returns nil if the node needs a new enrollment.
    private func keep() async throws -> Outcome? {
        guard var current = configuration.clientEnrollment, !options.newKey, !isClone,
            try await StateFile.onThread({ try? IdentityFiles(data).loadKey().id.description }) == current.key
        else { return nil }
        let isOwnToken = current.id == id || isOfTokensSite(current)
        current.id = id
        current.proxy = options.proxy
        var hinted = current
        hinted.addresses += token.addresses.filter { !current.addresses.contains($0) }
        do {
            let nodes = SiteNodes(hinted, timeouts: configuration.upstream)
            guard let refreshed = try await nodes.currentEnrollment() else { return nil }
            // The token may be from after a key rotation.
            return isOwnToken || isOfTokensSite(refreshed) ? Outcome(enrollment: refreshed) : nil
        } catch let failure as CommandFailure {
            // The token may still work at nodes that no longer accept the login.
            guard isOwnToken, await members().found.isEmpty else { return nil }
            return Outcome(enrollment: current, unconfirmedReason: failure.message)
        }
    }

    private var tokenTags: [ClientTag] { [token.signed?.tag, token.legacy?.tag].compactMap(\.self) }

    private func isOfTokensSite(_ enrollment: ClientEnrollment) -> Bool {
        enrollment.tags.contains(where: tokenTags.contains)
    }

    private func join() async throws -> Outcome {
        let (found, failures) = await members()
        guard !found.isEmpty else { throw noMember(failures) }
        var refusals: [UpstreamFailure] = []
        for (address, server) in found {
            let credentials = SiteNodeConnection.Credentials(for: server, nil)
            let grant = (server.proof == nil ? token.legacy?.grant : nil) ?? token.grant
            do {
                let connection = try SiteNodeConnection(
                    to: address, credentials, timeouts: configuration.upstream, link: LinkBytes())
                let (key, profile) = try await join(with: grant, over: connection)
                var first = ClientEnrollment(
                    id: id, key: key, name: name, profile: profile, addresses: token.addresses)
                first.trust = token.trust
                var enrollment = first.updated(with: profile, from: address, proof: server.proof)
                enrollment.machine = machine
                enrollment.proxy = options.proxy
                return Outcome(enrollment: enrollment, isNew: true)
            } catch let failure as UpstreamFailure {
                refusals.append(failure)
            }
        }
        guard let denial = refusals.first(where: \.isRefusalOfToken) else {
            let reason = refusals.first?.reasonAtSite ?? ""
            throw CommandFailure(
                .unavailable, "the nodes of \(token.site) cannot enroll this machine now: \(reason)")
        }
        if !options.isDryRun {
            unlink(files.pendingKey(id: id))
            rmdir(files.directory)
        }
        throw CommandFailure(
            .noPermission, "\(token.site) refused to enroll this machine: \(denial.reasonAtSite)")
    }

    private func join(with grant: String, over connection: SiteNodeConnection) async throws -> (
        key: String, profile: ClientProfile
    ) {
        func request(with key: NodeKey) async throws -> (key: String, profile: ClientProfile) {
            let request = ClientJoinRequest(grant: grant, key: key, name: name, dryRun: options.isDryRun)
            return (request.key, try await connection.join(try JSONCoding.encode(request)))
        }
        do {
            return try await request(
                with: try await StateFile.onThread { try newKey(replacingPending: false) })
        } catch UpstreamFailure.refused(let refusal) where refusal.status == ClientProfile.removedStatus {
            // The key of an interrupted join has been removed in the meantime.
            return try await request(
                with: try await StateFile.onThread { try newKey(replacingPending: true) })
        }
    }

    /// Never returns the node's present key, by which a cluster or a head office may know it. Blocks.
    private func newKey(replacingPending: Bool) throws -> NodeKey {
        if options.isDryRun { return try NodeKey.generate() }
        let file = files.pendingKey(id: id)
        mkdir(files.directory, 0o700)
        if !replacingPending, let key = try? NodeKeyFile.load(from: file) { return key }
        unlink(file)
        return try NodeKeyFile.loadOrCreate(at: file)
    }

    // MARK: finding members

    /// Returns the nodes that the token identifies, at the token's addresses or else on the LAN.
    private func members() async -> (
        found: [(address: String, server: SiteServer)], failures: [(String, Contact)]
    ) {
        var contacts = await contact(token.addresses)
        if Self.members(among: contacts).isEmpty {
            let port = configuration.clientProfile?.discoveryPort
            let found = await SiteDiscovery.addresses(of: tokenTags, known: token.addresses, port: port)
            contacts.removeAll { found.contains($0.0) }
            contacts += await contact(found)
        }
        return (Self.members(among: contacts), contacts)
    }

    private static func members(among contacts: [(String, Contact)]) -> [(
        address: String, server: SiteServer
    )] {
        contacts.compactMap { address, contact in
            (try? contact.get()).map { (address, $0) }
        }
    }

    /// Does not wait for the silent addresses once a member has answered.
    private func contact(_ addresses: [String]) async -> [(String, Contact)] {
        let contacts = Watched<[(String, Contact)]>([])
        for address in addresses {
            Task {
                let result = await contact(address)
                contacts.update { $0.append((address, result)) }
            }
        }
        _ = try? await contacts.wait { $0.count == addresses.count || !Self.members(among: $0).isEmpty }
        _ = try? await contacts.wait(within: .milliseconds(300)) { $0.count == addresses.count }
        return contacts.value
    }

    private func contact(_ address: String) async -> Contact {
        do {
            let server = try await SiteServer.identify(at: address, trust: token.trust) {
                () async throws(SiteServer.Failure) in try await .legacy(at: address, token: token.legacy)
            }
            return .success(server)
        } catch {
            return .failure(error)
        }
    }

    private func noMember(_ contacts: [(String, Contact)]) -> CommandFailure {
        var reasons: [String] = []
        var hasStranger = false
        for (address, contact) in contacts.sorted(by: { $0.0 < $1.0 }) {
            guard case .failure(let failure) = contact else { continue }
            switch failure {
            case .unreachable(let reason):
                reasons.append("\(address): \(reason)")
            case .stranger, .refused:
                reasons.append("\(address): not a node that accepts this token")
                hasStranger = true
            }
        }
        let remedy =
            hasStranger
            ? "upgrade the site's nodes if they run an earlier release; otherwise create a new client token"
            : "start a node of the site, and check that this machine can reach its port"
        let details = reasons.isEmpty ? "" : " (\(reasons.joined(separator: "; ")))"
        return CommandFailure(
            .unavailable,
            "found no node of \(token.site) at the token's addresses or on the LAN\(details); \(remedy)")
    }
}

extension ClientEnrollment {
    /// If either machine is unknown, another name counts as a clone, because a new key never locks out the original.
    fileprivate func isFromAnotherMachine(than current: MachineIdentity?, name: String) -> Bool {
        if let machine, let current { return !machine.matches(current) }
        return self.name != name
    }
}

extension UpstreamFailure {
    fileprivate var isRefusalOfToken: Bool {
        if case .refused(let refusal) = self { refusal.status < 500 && refusal.status != 429 } else { false }
    }
}
