import ArgumentParser
import Certificates
import ContainerdConfig
import FeatureSettings
import FoundationEssentials
import Glibc
import NodeEnvironment
import NodeRuntime
import Support
import Workloads

struct KubernetesCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kubernetes",
        abstract: "Configure and restore containerd on a Kubernetes machine.",
        discussion: """
            The Helm chart runs these commands.

            EXAMPLE
              edgenode kubernetes configure-containerd --mirror http://127.0.0.1:4890
            """,
        subcommands: [
            KubernetesRunCommand.self,
            Watch.self, Check.self,
            Configure.self, Restore.self, RemoveRootKey.self, Cleanup.self,
        ] + Features.all.flatMap { $0.kubernetesCommands })

    struct HostsOptions: ParsableArguments {
        @Option(help: ArgumentHelp("containerd's registry config_path.", valueName: "directory"))
        var hostsDir = "/etc/containerd/certs.d"
        @Option(help: ArgumentHelp("The URL of a node. Repeat it for fallbacks.", valueName: "url"))
        var mirror = ["http://127.0.0.1:4890"]

        func validate() throws {
            guard hostsDir.hasPrefix("/") else {
                throw ValidationError("--hosts-dir must be an absolute path")
            }
        }

        var directory: HostsDirectory { HostsDirectory(hostsDir, log: Terminal.show) }
        func mirrors() throws -> [MirrorEndpoint] { try mirror.map { try MirrorEndpoint($0) } }
    }

    struct Configure: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "configure-containerd",
            abstract: "Make containerd try the nodes first for all registries.",
            discussion: """
                Adds a marked block to each hosts.toml and preserves all other settings. It checks \
                config.toml but never changes it.

                EXAMPLE
                  edgenode kubernetes configure-containerd --mirror http://127.0.0.1:4890
                """)

        @OptionGroup var hosts: HostsOptions
        @Option(help: ArgumentHelp("The directory of containerd's config.toml.", valueName: "directory"))
        var configDir = "/etc/containerd"
        @Option(help: ArgumentHelp("The CA of HTTPS mirrors other than loopback.", valueName: "file"))
        var ca: String?
        @Option(
            help: ArgumentHelp(
                "Write problems to this file for the node, instead of failing.", valueName: "file"))
        var report: String?

        func run() throws {
            let result = hosts.directory.configure(
                try hosts.mirrors(), ca: try ca.map(Self.certificates), configDirectory: configDir)
            if let report {
                try result.write(to: report)
                for problem in result.problems { Terminal.printError("edgenode: warning: \(problem)") }
            } else if !result.problems.isEmpty {
                throw CommandFailure(.incomplete, result.problems.joined(separator: "\n"))
            }
            if result.problems.isEmpty { Terminal.show("containerd is configured to pull through edgenode") }
        }

        static func certificates(in path: String) throws -> [UInt8] {
            let text: String
            do { text = try TextFile(path).text } catch { throw CommandFailure(error) }
            let certificates = Certificate.all(pem: text)
            guard !certificates.isEmpty else {
                throw CommandFailure(.badData, "--ca: \(path) contains no PEM certificate")
            }
            return certificates.flatMap(\.pem.utf8)
        }
    }

    struct Restore: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "restore-containerd",
            abstract: "Undo configure-containerd.",
            discussion: """
                Also removes the files that client-config wrote for the same nodes, unless they have other settings.

                EXAMPLE
                  edgenode kubernetes restore-containerd
                """)

        @OptionGroup var hosts: HostsOptions

        func run() throws {
            let failures = try hosts.directory.restore(try hosts.mirrors())
            guard failures.isEmpty else {
                throw CommandFailure(.incomplete, failures.joined(separator: "\n"))
            }
        }
    }

    struct RemoveRootKey: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove-root-key",
            abstract: "Remove this machine's copy of the root key of a cluster that the chart formed.",
            discussion: """
                Waits for the node to stop. The key of a cluster from `cluster init` is kept, because it may be \
                the only copy.

                EXAMPLE
                  edgenode kubernetes remove-root-key
                """)

        @OptionGroup var options: ConfigurationOptions

        func run() async throws {
            try await Self.remove(from: DataDirectory(try options.load().configuration.node.dataDirectory))
        }

        static func remove(from folder: DataDirectory) async throws {
            guard access(folder.path + "/cluster/generated", F_OK) == 0 else {
                if errno == ENOENT { return }
                throw CommandFailure(.noPermission, "cannot read \(folder.path); run this as the node's user")
            }
            // A running node would write the key again.
            guard await folder.isReleased(within: .seconds(60)) else {
                throw CommandFailure(.unavailable, "a running node is using \(folder.path): stop it first")
            }
            for path in ["root.key", "root.key.next"].map({ "\(folder.path)/cluster/\($0)" }) {
                if unlink(path) == 0 {
                    Terminal.show("removed \(path)")
                } else if errno != ENOENT {
                    throw CommandFailure(.inputOutput, "cannot remove \(path): \(ErrorMessage.system(errno))")
                }
            }
        }
    }

    struct Cleanup: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "cleanup",
            abstract: "Run the cleanup pods of the 0.4.0 chart after an uninstall.",
            discussion: """
                Does nothing while the release is installed.

                EXAMPLE
                  edgenode kubernetes cleanup --release edgenode
                """)

        @Option(help: ArgumentHelp("The Helm release.", valueName: "name")) var release = "edgenode"
        @Flag(help: "Only wait to be stopped, as a cleanup pod does when it has finished.") var idle = false

        func run() async throws {
            if idle {
                // Process 1 ignores signals for which it has no handler.
                signal(SIGTERM) { _ in _exit(0) }
                return await PeriodicTask.run(every: .seconds(3600)) {}
            }
            let api = KeepSettings.Kubernetes(environment: ProcessInfo.processInfo.environment)
            guard !api.server.isEmpty else { throw CommandFailure(.usage, "this command runs only in a pod") }
            let outcome = try await KubernetesClient.with(api) {
                try await UninstallHook(client: $0, release: release).run(timeout: .seconds(90))
            }
            switch outcome {
            case .stillInstalled: Terminal.show("\(release) is still installed; nothing to do")
            case .finished(let restored, let machines):
                Terminal.show("restored \(restored) of \(pluralize(machines, "machine"))")
            }
        }
    }
}
