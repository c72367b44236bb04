import ArgumentParser
import Glibc
import NodeConfig
import NodeEnvironment
import NodeRuntime
import StatusModel
import Support
import Upstream

struct DoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract:
            "Diagnose problems with the disk, key, clock, certificates, hosted content, upstreams and peers.",
        discussion: """
            A running node performs the checks itself, with its own user, environment and settings, and also \
            tests UDP and TCP connectivity to and from every cluster member. Without one, the command performs \
            the checks that it can. Changes nothing, except that it writes and deletes a lock in the bucket. \
            Exits with 1 if any check is marked PROBLEM.

            EXAMPLES
              edgenode doctor
              edgenode doctor --json
            """)

    @Flag(name: .long, help: "Print the results as JSON.") var json = false
    @Flag(name: .long, help: "Skip the upstream checks.") var offline = false
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let (configuration, file) = try options.load()
        let folder = DataDirectory(configuration.node.dataDirectory)
        try folder.becomeOwner(permanently: true)
        if access(folder.path, R_OK | X_OK) != 0, errno == EACCES {
            return try show([
                ConfigurationChecks.valid(file),
                .bad(
                    "permissions",
                    "this user may not read \(folder.path), so the node, its key and its cluster were not checked",
                    "run: sudo edgenode doctor"),
            ])
        }
        let runFile = Result { () throws(CommandFailure) in try RunFile.read(from: folder.runFile) }
        var findings: [Finding] = []
        var reason = "no running node was found"
        if let running = try? runFile.get() {
            var reply: AdminProtocol.DoctorReply?
            do {
                reply = try await ask(NodeClient(running, in: folder))
            } catch is NodeClient.Unreachable {
                // A crash leaves the run file behind.
            } catch {
                reason = "the running node cannot run the checks (\(error))"
                findings = versionFindings(running)
            }
            if let reply {
                let proxies = Self.proxyFindings(
                    shell: configuration.upstream.systemProxies, node: reply.proxies)
                return try show(reply.findings + versionFindings(running) + proxies)
            }
        }
        Terminal.printError(
            "edgenode: \(reason), so these checks use this shell's environment, which may differ from the node's"
        )
        let doctor = Doctor(
            configuration: configuration, saved: configuration, file: file, running: runFile,
            added: Features.findings)
        try show(
            try await doctor.findings(after: ConfigurationChecks.valid(file), offline: offline) + findings)
    }

    private func ask(_ client: NodeClient) async throws -> AdminProtocol.DoctorReply {
        // Admin calls have no timeout, so this detects a node that hangs.
        _ = try await client.get("/healthz")
        guard let reply = try await client.call(AdminProtocol.doctor, .init(offline: offline)) else {
            throw CommandFailure(.unavailable, "it is still starting")
        }
        return reply
    }

    private func versionFindings(_ running: RunFile) -> [Finding] {
        guard running.version != Version.text else { return [] }
        return [
            .warning(
                "node", "the node is version \(running.version), but this command is version \(Version.text)",
                "restart the node")
        ]
    }

    /// Warns of a proxy that commands in this shell use, but the node does not.
    /// - Parameter node: the origins of the node's proxies.
    private static func proxyFindings(shell: [OutboundProxy], node: [String]) -> [Finding] {
        Set(shell.map { "\($0.origin)" }).subtracting(node).sorted().map { proxy in
            .warning(
                "proxy", "this shell has the proxy \(proxy), but the node uses \(node.first ?? "none")",
                "a service does not inherit a shell's environment; if the node needs this proxy, set "
                    + "upstream.proxy = \"\(proxy)\" and run edgenode reload")
        }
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
