import ArgumentParser
import FoundationEssentials
import Glibc
import HTTPFront
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeHealth
import Support

struct DoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract:
            "Diagnose problems with the disk, key, clock, certificates, hosted content, upstreams and peers.",
        discussion: """
            If a node is running, also tests UDP and TCP connectivity to and from every cluster member, \
            with datagrams of normal and maximum size. Changes nothing, except that it writes and deletes a \
            lock in the bucket. Exits with 1 if any check is marked PROBLEM.

            EXAMPLES
              edgenode doctor
              edgenode doctor --json
            """)

    @Flag(name: .long, help: "Print the results as JSON.") var json = false
    @Flag(name: .long, help: "Skip the upstream checks.") var offline = false
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let (configuration, file) = try options.load()
        var findings = [Finding.good("configuration", file ?? "no file; using the defaults")]
        let isSetUp = file != nil && (try? SetupFile(beside: file))?.exists == true
        let machine = MachineChecks(configuration: configuration)
        try machine.folder.becomeOwner(permanently: true)
        if access(machine.folder.path, R_OK | X_OK) != 0, errno == EACCES {
            return try show(
                findings + [
                    .bad(
                        "permissions",
                        "this user may not read \(machine.folder.path), so the node, its key and its cluster were not checked",
                        "run: sudo edgenode doctor")
                ])
        }
        findings += machine.disk()
        let (key, keyFindings) = machine.key()
        findings += keyFindings
        findings += machine.clock(served: await served(configuration))
        findings += machine.git()
        let cluster = ClusterChecks(configuration: configuration, key: key)
        findings += cluster.papers() + SiteChecks(configuration).local
        findings += AccessChecks.findings(configuration, isSetUp: isSetUp)
        findings += await node(configuration, machine, cluster)
        if !offline {
            findings += await SiteChecks(configuration).login()
            findings +=
                await UpstreamChecks.findings(configuration, version: Version.text)
                + BucketChecks.findings(configuration, version: Version.text)
        }
        try show(findings)
    }

    /// Returns the certificate that the running node serves, which may differ from the one in its file.
    private func served(_ configuration: NodeConfiguration) async -> ServedCertificate? {
        let file = DataDirectory(configuration.node.dataDirectory).runFile
        guard let running = (try? RunFile.read(from: file)).flatMap(\.self),
            let url = running.front.lazy.compactMap({ URL(string: $0) }).first(where: { $0.scheme == "https" }
            ),
            let host = url.host, let port = url.port
        else { return nil }
        let bare = host.trimmed { $0 == "[" || $0 == "]" }
        return try? await ServedCertificate(of: bare, port: port)
    }

    /// Checks the running node, or runs the checks that are possible when none is running.
    private func node(
        _ configuration: NodeConfiguration, _ machine: MachineChecks, _ cluster: ClusterChecks
    ) async -> [Finding] {
        do {
            guard
                let running = try RunFile.read(from: DataDirectory(configuration.node.dataDirectory).runFile)
            else { return await absent(machine, cluster) }
            return try await present(NodeClient(running), running, cluster)
        } catch is NodeClient.Unreachable {
            return await absent(machine, cluster)
        } catch {
            return [.bad("node", "\(error)")]
        }
    }

    private func absent(_ machine: MachineChecks, _ cluster: ClusterChecks) async -> [Finding] {
        if machine.folder.isInUse {
            return [
                .bad(
                    "node",
                    "a node is running, but commands cannot reach it: \(machine.folder.runFile) is missing or stale",
                    "repair the disk or free space on it; the node then writes the file within seconds")
            ]
        }
        var findings = [
            Finding.warning("node", "no node is running with this data directory", "edgenode run")
        ]
        findings += HostingChecks.findings(cluster.configuration)
        findings += await machine.addresses()
        if cluster.configuration.isClusterMember { findings += await cluster.seeds(except: []) }
        return findings
    }

    private func present(
        _ client: NodeClient, _ running: RunFile, _ cluster: ClusterChecks
    ) async throws -> [Finding] {
        let status = try await client.status().report.node
        var findings: [Finding] = []
        if let reason = status.notReadyBecause {
            findings.append(.bad("node", "running, but not ready: \(reason)"))
        } else {
            findings.append(
                .good("node", "version \(status.version) is running as process \(running.process)"))
        }
        if status.version != Version.text {
            findings.append(
                .warning(
                    "node",
                    "the node is version \(status.version), but this command is version \(Version.text)",
                    "restart the node"))
        }
        findings += status.problems.map { .bad("node", $0) }
        // The other upstreams are probed directly.
        for upstream in status.upstreams where !upstream.isHealthy {
            if upstream.name.hasPrefix("git ") {
                findings.append(
                    .warning(
                        "git", "\(upstream.url): \(upstream.detail)",
                        "run git ls-remote for a repository as the node's user"))
            } else if upstream.configuredURL == "cluster" {
                findings.append(
                    .warning("parent", upstream.detail, "cached content is still served; see edgenode peers"))
            }
        }
        findings += HostingChecks.findings(status.hosted)
        if let fleet = try? await client.fleet() {
            findings += FleetChecks.findings(fleet, cluster.configuration)
        }
        findings += status.alarms.map { .bad("alarm", $0, "see the node's log") }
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
        findings += members.sharedKeys.map { .bad("key", $0, "on the cloned machine, \(mode.cloneRemedy)") }
        if case .site(let list, _, _) = mode, list.members.count == 1 { return findings }
        if cluster.isOnlyPod, members.peers.isEmpty { return findings }
        let connectivityProbes = try await client.connectivityProbes()
        let refusals = cluster.refusals(members)
        // A rejection shows that the network path works, so skip the connectivity findings.
        if connectivityProbes.isEmpty, !refusals.isEmpty { return findings + refusals }
        findings += refusals
        findings += ClusterChecks.findings(connectivityProbes)
        findings += await cluster.seeds(except: Set(connectivityProbes.map(\.address)))
        return findings
    }

    private func show(_ findings: [Finding]) throws {
        if json {
            try Terminal.show(json: findings)
        } else {
            for line in Finding.lines(findings) { Terminal.show(line) }
        }
        let count = findings.count { $0.verdict == .bad }
        guard count == 0 else {
            throw CommandFailure(.incomplete, "\(pluralize(count, "problem")) found")
        }
    }
}
