import FoundationEssentials
import Glibc
import Gossip
import HTTPFront
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeHealth
import StatusModel
import StatusReport
import Support

/// The checks of `edgenode doctor`. They run in the node, or in the command if no node can run them.
package struct Doctor: Sendable {
    /// The places in the list of findings at which features add theirs, in the order of the list.
    package enum Step: Sendable {
        case enrollment
        case access
        case stoppedNode
        case clientNodes(NodeClient)
        case runningNode(NodeClient, NodeStatus)
        /// Skipped by `--offline`, as is `remoteStorage`.
        case login
        case remoteStorage
    }

    package typealias AddedChecks = @Sendable (Step, Doctor) async throws -> [Finding]

    package let configuration: NodeConfiguration
    /// The configuration as it is on disk now, which differs from a node's after `join` or `cluster init`.
    package let saved: NodeConfiguration
    /// The main configuration file.
    package let file: String?
    /// How to reach the running node. It is nil if there is none, and a failure if its run file is unreadable.
    package let running: Result<RunFile?, CommandFailure>
    package let added: AddedChecks

    package init(
        configuration: NodeConfiguration, saved: NodeConfiguration, file: String?,
        running: Result<RunFile?, CommandFailure>, added: @escaping AddedChecks
    ) {
        self.configuration = configuration
        self.saved = saved
        self.file = file
        self.running = running
        self.added = added
    }

    /// - Parameters:
    ///   - first: the finding about the configuration.
    ///   - offline: whether to skip the upstream checks.
    package func findings(after first: Finding, offline: Bool) async throws -> [Finding] {
        let served = await served()
        let threads = try DataDirectory.threads.get()
        let (local, key) = try await threads.run { localFindings(served: served) }
        var findings = [first] + local
        findings += try await added(.enrollment, self)
        findings += try await threads.run { LegacyClientChecks.findings(saved) }
        findings += try await added(.access, self)
        let (ofNode, status) = try await node(ClusterChecks(configuration: saved, key: key))
        findings += ofNode
        if !offline {
            findings += await SiteChecks(configuration).login()
            findings += try await added(.login, self)
            findings += await UpstreamChecks.findings(configuration, version: Version.text)
            findings += try await added(.remoteStorage, self)
        }
        guard let status else { return findings }
        let site = configuration.enrollment?.profile.site.name
        return findings + ProblemFindings.findings(status, besides: findings, site: site)
    }

    /// Blocks.
    private func localFindings(served: ServedCertificate?) -> ([Finding], NodeKey?) {
        let (key, ofMachine) = MachineChecks(configuration: configuration).all(served: served)
        var findings = ofMachine
        findings += ClusterChecks(configuration: saved, key: key).papers() + SiteChecks(saved).local
        return (findings, key)
    }

    /// Returns the certificate that the running node serves, which may differ from the one in its file.
    private func served() async -> ServedCertificate? {
        let urls = ((try? running.get())?.front ?? []).compactMap { URL(string: $0) }
        guard let url = urls.first(where: { $0.scheme == "https" }), let host = url.host, let port = url.port
        else { return nil }
        let bare = host.trimmed { $0 == "[" || $0 == "]" }
        return try? await ServedCertificate(of: bare, port: port)
    }

    /// Checks the running node, or runs the checks that are possible when none is running.
    /// - Returns: the findings, and the status of a running node.
    private func node(_ cluster: ClusterChecks) async throws -> ([Finding], NodeStatus?) {
        let machine = MachineChecks(configuration: configuration)
        do {
            guard let running = try running.get() else { return (try await absent(machine, cluster), nil) }
            let client = NodeClient(running, in: machine.folder)
            let status = try await client.status().report.node
            return (try await present(client, status, process: running.process, cluster), status)
        } catch is NodeClient.Unreachable {
            return (try await absent(machine, cluster), nil)
        } catch {
            return ([.bad("node", "\(error)")], nil)
        }
    }

    private func absent(_ machine: MachineChecks, _ cluster: ClusterChecks) async throws -> [Finding] {
        if machine.folder.isInUse {
            return [
                .bad(
                    "node",
                    "a node is running, but commands cannot reach it: \(machine.folder.runFile) is missing or stale",
                    "repair the disk or free space on it; the node then writes the file within seconds")
            ]
        }
        // This process has given up root, and may be unable to ask systemd.
        let isService = file == ConfigurationFile.systemWide && access("/run/systemd/system", F_OK) == 0
        let start = isService ? "sudo systemctl start edgenode" : "edgenode run"
        var findings = [Finding.warning("node", "no node is running with this data directory", start)]
        findings += try await added(.stoppedNode, self)
        findings += await machine.addresses()
        if cluster.configuration.isClusterMember { findings += await cluster.seeds(except: []) }
        return findings
    }

    private func present(
        _ client: NodeClient, _ status: NodeStatus, process: Int32, _ cluster: ClusterChecks
    ) async throws -> [Finding] {
        var findings: [Finding] = []
        if status.notReadyBecause == nil {
            findings.append(.good("node", "version \(status.version) is running as process \(process)"))
        }
        findings += try await added(.clientNodes(client), self)
        // The other upstreams are probed directly.
        for upstream in status.upstreams where !upstream.isHealthy {
            if upstream.isGitServer {
                findings.append(
                    .warning(
                        "git", "\(upstream.url): \(upstream.detail)",
                        "run git ls-remote for a repository as the node's user"))
            } else if upstream.configuredURL == "cluster" {
                findings.append(
                    .warning("parent", upstream.detail, "cached content is still served; see edgenode peers"))
            }
        }
        findings += try await added(.runningNode(client, status), self)
        // An older node does not support this call.
        if let damage = try? await client.checkIndex() {
            findings += damage.map { .bad("index", $0, "the index is being repaired; check the disk") }
            if damage.isEmpty { findings.append(.good("index", "the store's index is intact")) }
        }
        guard let members = try await client.cluster() else {
            if status.aloneBecause == nil, cluster.configuration.isClusterMember {
                findings.append(
                    .bad("cluster", "the node was started before it joined the cluster", "restart the node"))
            }
            return findings
        }
        let mode = cluster.configuration.mode.cluster
        findings += cluster.sharedKeys(members)
        findings += cluster.trust(members)
        if case .site(let list, _, _) = mode, list.members.count == 1 { return findings }
        if cluster.isOnlyPod, members.peers.isEmpty { return findings }
        let connectivityProbes = try await client.call(AdminProtocol.probePeers, .init())
        let refusals = cluster.refusals(members)
        // A rejection shows that the network path works, so skip the connectivity findings.
        if connectivityProbes.isEmpty, !refusals.isEmpty { return findings + refusals }
        findings += refusals
        findings += ClusterChecks.findings(connectivityProbes, in: mode)
        findings += await cluster.seeds(except: Set(connectivityProbes.map(\.address)))
        return findings
    }
}
