import FeatureSettings
import FoundationEssentials
import Glibc
import Gossip
import Logging
import NodeConfig
import NodeEnvironment
import NodeTrust
import Problems
import Support
import Workloads

/// Forms a cluster from the pods that can read a Kubernetes Secret (docs/reference/clusters.md).
package struct KubernetesMembership: Sendable {
    /// A membership that the node takes at its next start, because a running node cannot change its cluster.
    package struct Change: Sendable {
        fileprivate let token: ClusterToken
        fileprivate var keys: SharedClusterKeys?
    }

    /// The state of this node's files.
    private struct Local: Sendable {
        /// Nil unless the node can take part in a cluster with it.
        var membership: ClusterMembership?
        var keys: SharedClusterKeys?
        var token: ClusterToken?
        /// The cluster that an operator chose, which the node never leaves by itself.
        var manualRoot: NodeID?
    }

    private let failedToJoin = Watched(false)
    private let name: String
    private let configuration: NodeConfiguration
    private let key: NodeKey
    private let logger: Logger

    private var files: ClusterDirectory { ClusterDirectory(DataDirectory(configuration.node.dataDirectory)) }
    private var enrollment: ClusterEnrollment { ClusterEnrollment(folder: files, key: key) }
    private var mode: NodeMode.Cluster { configuration.mode.cluster }
    private var api: KeepSettings.Kubernetes { configuration.cluster.kubernetes }
    /// A member list, such as that of a site, takes precedence over the Secret.
    private var usesSecret: Bool { if case .kubernetes = mode { true } else { false } }

    /// Returns nil unless `cluster.kubernetes_secret` is set.
    package init?(_ configuration: NodeConfiguration, key: NodeKey, logger: Logger) {
        guard let name = configuration.cluster.kubernetesSecret else { return nil }
        self.name = name
        self.configuration = configuration
        self.key = key
        self.logger = logger
    }

    /// Joins before the cluster services start. A node that is already a member does not wait for the API.
    /// - Parameter failure: why `save` has failed before the node restarted.
    package func prepare(after failure: String?) async {
        var failure = failure
        if failure == nil {
            let change = usesSecret && !files.isJoined ? await poll(nil, timeout: .seconds(3)) : nil
            failure = await save(change)
        }
        guard let failure else { return }
        failedToJoin.update { $0 = true }
        report(Problem(.clusterJoinFailed, ["reason": failure]))
    }

    /// Saves a membership while the cluster services are not running.
    /// - Returns: the reason if that fails.
    package func save(_ change: Change?) async -> String? {
        do {
            try await StateFile.onThread {
                if mode.list != nil {
                    try files.removeIfGenerated()
                } else if let change {
                    try apply(change)
                }
            }
            return nil
        } catch { return "\(error)" }
    }

    /// Keeps the Secret, the certificate and the seeds current.
    /// - Returns: the change for which the node must restart, or nil if the task is cancelled.
    package func run(_ runtime: ClusterRuntime?) async -> Change? {
        var change: Change?
        var backoff = Backoff(initial: .seconds(1), maximum: .seconds(10))
        await PeriodicTask.run(after: failedToJoin.value ? .seconds(300) : nil) {
            change = await poll(runtime, timeout: .seconds(10))
            // Every pod lists all pods, so a larger cluster polls less often.
            return change == nil
                ? backoff.next() + .milliseconds(200) * (runtime?.pods.value.current.count ?? 0) : nil
        }
        return change
    }

    private func poll(_ runtime: ClusterRuntime?, timeout: Duration) async -> Change? {
        do {
            let local = try await StateFile.onThread { try readLocal() }
            let change = try await KubernetesClient.with(api, timeout: timeout) { client in
                let secret = try await ClusterSecretObject(name, client: client)
                if let runtime {
                    let pods = try await secret.pods()
                    try await runtime.setPods(pods.addresses, names: pods.names)
                }
                guard usesSecret else { return Change?.none }
                do {
                    return try await reconcile(local, with: secret, runtime)
                } catch let error as KubernetesClient.StatusError where error.code == 409 {
                    return try await reconcile(
                        local, with: ClusterSecretObject(name, client: client), runtime)
                }
            }
            report(nil)
            return change
        } catch let problem as Problem {
            report(problem)
        } catch let failure as CommandFailure {
            report(Problem(.clusterJoinFailed, ["reason": failure.message]))
        } catch let error as KubernetesClient.StatusError where [403, 404].contains(error.code) {
            report(Problem(.clusterSecretForbidden, subject: name, ["reason": "\(error)"]))
        } catch {
            let problem = Problem(
                .clusterSecretUnreadable, subject: name, ["server": api.server, "reason": "\(error)"])
            // A member does not need the API.
            if runtime == nil { report(problem) } else { logger.debug("\(problem.text)") }
        }
        return nil
    }

    private func report(_ problem: Problem?) {
        if !Task.isCancelled { logger.problems.set(problem, for: .site("cluster of pods")) }
    }

    /// Blocks.
    private func readLocal() throws -> Local {
        var local = Local()
        guard usesSecret else { return local }
        if let saved = try? ClusterMembership.read(files.membership) {
            local.keys = try? SharedClusterKeys(files, saved)
            if !files.isGenerated { local.manualRoot = saved.root }
            if saved.certificate.node == key.id, (try? files.readKeyring(root: saved.root)) != nil {
                local.membership = saved
            }
        } else if !files.isGenerated, files.isJoined || access(files.rootKey, F_OK) == 0 {
            throw Problem(.clusterMembershipUnreadable, subject: files.membership, ["directory": files.path])
        }
        if let file = mode.tokenFile, access(file, F_OK) == 0 {
            do throws(CommandFailure) {
                let text = try NodeSecrets.joinToken(in: file)
                if !PastedToken.contains(SiteToken.prefix, in: text) {
                    local.token = try ClusterToken(parsing: text)
                }
            } catch {
                throw Problem(.joinTokenUnusable, subject: file, ["reason": error.message])
            }
        }
        return local
    }

    private func reconcile(_ local: Local, with secret: ClusterSecretObject, _ runtime: ClusterRuntime?)
        async throws -> Change?
    {
        var shared = try secret.keys()
        var root = local.manualRoot ?? local.token?.root ?? shared?.root ?? local.keys?.root
        if let update = root == nil ? try SharedClusterKeys.generate() : newerKeys(local, root, than: shared)
        {
            try await secret.write(update)
            logger.notice("saved the cluster's keys in the Secret \(name)")
            shared = update
            root = update.root
        }
        guard let keys = shared, keys.root == root else { return try joinWithToken(local, root, shared) }
        guard let membership = local.membership, membership.root == root else {
            return Change(
                token: try keys.token(for: enrollment, isHeadOffice: secret.isHeadOffice), keys: keys)
        }
        try await StateFile.onThread { try keys.installRootKey(in: files) }
        guard let gossip = runtime?.gossip, let certificate = gossip.certifiedRecord.certificate,
            keys.keyring.generation >= gossip.credentials.keyring.value.generation
        else { return nil }
        // A rotation excludes a node that certified itself just before the new keys reached the Secret.
        if keys.isGenerated, !gossip.refusedBy.isEmpty,
            (try? certificate.verify(root: keys.rootKey.id, cluster: certificate.cluster)) == nil
        {
            return Change(
                token: try keys.token(for: enrollment, isHeadOffice: secret.isHeadOffice), keys: keys)
        }
        if enrollment.isDueForRenewal(certificate.expires) {
            _ = await gossip.applyCertificate(try enrollment.extend(certificate, root: keys.rootKey))
        }
        return nil
    }

    /// Returns this node's keys if the Secret should have them.
    private func newerKeys(_ local: Local, _ root: NodeID?, than shared: SharedClusterKeys?)
        -> SharedClusterKeys?
    {
        guard let own = local.keys, own.root == root else { return nil }
        guard let shared else { return own }
        if shared.root == own.root {
            guard own.keyring.generation == shared.keyring.generation else {
                return own.keyring.generation > shared.keyring.generation ? own : nil
            }
            return own.grantsTrust && !shared.grantsTrust ? own : nil
        }
        return shared.isGenerated && local.token?.root == own.root ? own : nil
    }

    /// Handles a cluster whose root key is not in the Secret.
    private func joinWithToken(_ local: Local, _ root: NodeID?, _ shared: SharedClusterKeys?) throws
        -> Change?
    {
        guard let token = local.token, token.root == root else {
            if shared == nil { return nil }
            throw Problem(.clusterSecretForeign, subject: name, ["directory": files.path])
        }
        guard local.membership?.root != root else { return nil }
        guard enrollment.now() <= token.invitation.deadline else { throw Problem(.joinTokenExpired) }
        return Change(token: token)
    }

    /// Blocks.
    private func apply(_ change: Change) throws {
        if (try? ClusterMembership.read(files.membership))?.root != change.token.root {
            try files.removeIfGenerated()
            // A running node saves its gossip state again after the operator has removed the directory.
            unlink(files.state)
        }
        try files.create()
        try change.keys?.installRootKey(in: files)
        try enrollment.accept(change.token)
        logger.notice("joined the cluster", metadata: ["cluster": "\(ClusterID(root: change.token.root))"])
    }
}
