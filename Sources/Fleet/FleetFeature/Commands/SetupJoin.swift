import AutoTLS
import FleetSiteJoin
import Gossip
import HeadOfficeSetup
import NodeCluster
import NodeCommands
import NodeConfig
import NodeEnvironment
import NodeTrust
import Support

/// `edgenode join` with a token of `edgenode setup --add-node`: makes this machine a further head office node.
struct SetupJoin {
    private struct Output: Encodable {
        let changed: Bool
        let running: Bool
        let key: String
        let url: String?
        let pin: String?
        let clientCommand: String?
    }

    private let token: SiteToken
    private let options: ConfigurationOptions
    private let json: Bool

    init(_ token: NodeToken, options: ConfigurationOptions, json: Bool) {
        self.token = token.fields
        self.options = options
        self.json = json
    }

    func run() async throws {
        let (parsed, file) = try ConfigurationFile.load(options.config)
        let setup = try SetupFile(beside: file)
        let cluster = try ClusterCommandContext(options)
        let data = DataDirectory(parsed.configuration.node.dataDirectory)
        let wasRunning = data.isInUse
        try StoreHandover(parsed.configuration).recordOwner()
        let joinedWith = try NodeInvitations.read(in: data).joinedWith
        if joinedWith == nil { try checkIsUnused(cluster, setup) }
        // After a node has joined, `setup --add-node` tags its tokens with the node's key.
        let isRepeated =
            joinedWith == SiteToken.hash(of: token.secret)
            || joinedWith != nil && token.isTagged(siteID: "\(cluster.admission.key.id)")
        var changed = !isRepeated || !cluster.folder.isJoined || !setup.exists
        if changed { try await join(cluster, parsed: parsed, setup: setup) }

        let after = try ConfigurationFile.load(setup.main).parsed.configuration
        if after.tls == nil, !after.tlsDirectory.hasCertificate {
            try Issuer(after.tlsDirectory).renew(for: after.ownHosts)
            changed = true
        }
        let activation = try await SetupActivation.ofMember(after, file: file, wasRunning: wasRunning)
        if activation.isCurrent { try await waitForPeer(after) }
        let clients = after.clientAccess
        let output = Output(
            changed: changed || activation.changed, running: activation.isCurrent,
            key: "\(cluster.admission.key.id)", url: clients?.url, pin: clients?.pin,
            clientCommand: clients?.clientCommand)
        guard !json else { return try Terminal.show(snakeCaseJSON: output) }
        Terminal.show(
            (output.changed
                ? "joined the head office" : "nothing has changed; this node is in the head office")
                + " as \(output.url ?? output.key)")
        Terminal.show(
            activation.isCurrent
                ? "the node is running; `sudo edgenode status` shows the state of the replicas"
                : "next: start the node with: edgenode run")
    }

    private func checkIsUnused(_ cluster: ClusterCommandContext, _ setup: SetupFile) throws {
        let tls = cluster.configuration.tlsDirectory
        guard !setup.exists, !tls.isIssuer else {
            throw CommandFailure(
                .cannotCreate,
                "this node is a head office already; run the command on the new machine, or first remove \(setup.path) and \(tls.path)"
            )
        }
        guard case .invitation = cluster.configuration.mode.cluster, !cluster.folder.isJoined else {
            throw CommandFailure(
                .cannotCreate,
                "this node is a member of a cluster. " + cluster.folder.leaving("join the head office"))
        }
    }

    private func join(_ cluster: ClusterCommandContext, parsed: NodeConfiguration.Parsed, setup: SetupFile)
        async throws
    {
        let key = cluster.admission.key
        let admission: NodeAdmission
        do {
            admission = try await HeadOfficeClient(cluster.configuration).post(
                NodeAdmission.Request(secret: token.secret, key: key), to: NodeAdmission.path, of: token)
        } catch let refusal as HeadOfficeClient.Refusal {
            throw CommandFailure(.noPermission, "the head office refused this node: \(refusal)")
        }
        try admission.install(on: cluster.configuration, key: key) {
            try NodeInvitations.change(in: DataDirectory(cluster.configuration.node.dataDirectory)) {
                $0.joinedWith = SiteToken.hash(of: token.secret)
            }
            if !setup.exists { try setup.create(Array(try admission.settings(over: parsed).utf8)) }
        }
    }

    private func waitForPeer(_ configuration: NodeConfiguration) async throws {
        let hasPeer = try await PeriodicTask.poll(every: .milliseconds(250), within: .seconds(30)) {
            (try? await configuration.nodeIfRunning()?.cluster())?.peers.isEmpty == false
        }
        guard !hasPeer else { return }
        throw CommandFailure(
            .incomplete,
            "this node has joined, but cannot reach the other one; allow TCP and UDP port "
                + "\(configuration.cluster.listen.port) between them, and see: sudo edgenode doctor")
    }
}
