import ArgumentParser
import Glibc
import MachineClients
import NodeConfig
import NodeEnvironment
import NodeRuntime
import NodeTrust
import ProxyFront
import Support

struct ClientsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "clients", abstract: "Configure or restore the clients on this machine.",
        subcommands: [
            Configure.self, Restore.self, Update.self, ClientProxyCommand.self, ClientHostsCommand.self,
            UserJob.self,
        ])

    struct Configure: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "configure",
            abstract: "Make this machine's docker, containerd, podman and go use its node.",
            discussion: """
                If the node is not running, the command enables and starts its service. It keeps your settings, and \
                ends with a test pull through each client and a request from the node to each upstream. It stops no \
                container unless you pass --restart-docker. If a test pull fails, or a client reaches an upstream \
                that the node does not, it prints the reason and exits with status 73. You can run it again at any time.

                EXAMPLES
                  sudo edgenode clients configure --dry-run
                  sudo edgenode clients configure
                """)

        @OptionGroup var setup: ClientSetupOptions
        @Flag(help: "Print one JSON object.") var json = false
        @OptionGroup var options: ConfigurationOptions

        func run() async throws {
            let (loaded, file) = try options.load()
            let data = DataDirectory(loaded.node.dataDirectory)
            let startsService =
                setup.root == nil && getuid() == 0 && !data.isInUse && SystemService.manages(file)
            if startsService, !setup.dryRun { try startService(for: file) }
            let configuration = try await loaded.withHeadOfficeNames()
            var report = try await setup.configure(configuration.clientFacts, for: configuration)
            if startsService { report.commands.insert("enable and start edgenode.service", at: 0) }
            try report.show(json: json)
        }

        private func startService(for file: String?) throws(CommandFailure) {
            do { _ = try SystemService.start(for: file, restarts: false) } catch {
                throw CommandFailure(
                    .unavailable,
                    "edgenode.service did not start, so no client was changed; see: systemctl status edgenode"
                )
            }
        }
    }

    struct Restore: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "restore", abstract: "Undo the changes of `clients configure`.",
            discussion: """
                Each file gets its earlier content back. From a file that you have edited since, only edgenode's \
                settings are removed. The command needs neither the node nor a network, and stops no container.
                """)

        @Flag(help: "List the changes, and make none.") var dryRun = false
        @Flag(help: "Print one JSON object.") var json = false
        @Option(help: ClientSetupOptions.rootHelp, completion: .directory) var root = "/"

        func run() async throws {
            try await ClientSetup(root: root).restore(isDryRun: dryRun).show(json: json)
        }
    }

    /// Run by `edgenode-clients.service`.
    struct Update: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "update", abstract: "Give the clients the node's present registries and modules.",
            shouldDisplay: false)

        @Option(help: ClientSetupOptions.rootHelp, completion: .directory) var root = "/"

        func run() async throws {
            let report = try await ClientSetup(root: root, callNode: NodeClient.askAboutUpstreams).update()
            report.lines.forEach(Terminal.show)
            // The node reports these problems, so the unit does not fail for them.
            for problem in report.problems { Terminal.printError("edgenode: \(problem)") }
        }
    }

    /// Run by the other commands, once for each job on a user's files.
    struct UserJob: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "user-job", abstract: "Read or write one user's client settings.",
            shouldDisplay: false)

        @Argument(help: "The kind of job. Standard input has the rest.") var name: String

        func run() throws { try UserJobs.serve(name) }
    }
}

/// The options that `clients configure` and `join` share.
struct ClientSetupOptions: ParsableArguments {
    static var rootHelp: ArgumentHelp {
        ArgumentHelp(
            "Change the clients' files below this directory, and run no program.", valueName: "directory")
    }

    @Flag(help: "List the changes, and make none.") var dryRun = false
    @Flag(help: "Restart dockerd if it needs that, even though this stops its containers.")
    var restartDocker = false
    @Option(help: rootHelp, completion: .directory) var root: String?

    /// Configures the clients. A dry run needs no running node.
    func configure(_ info: ClientSetupInfo, for configuration: NodeConfiguration) async throws -> SetupReport
    {
        var request = ClientSetup.Request(info, for: configuration)
        request.isDryRun = dryRun
        request.restartsDocker = restartDocker
        return try await ClientSetup(root: root ?? "/", callNode: NodeClient.askAboutUpstreams).configure(
            request)
    }
}

extension NodeClient {
    @Sendable fileprivate static func askAboutUpstreams(in directory: String, _ query: BypassMonitor.Query)
        async throws -> BypassMonitor.Reply
    {
        let folder = DataDirectory(directory)
        // The node's user writes the run file, so root does not follow the address in it.
        let socket = ControlSocket(in: folder)
        let failure = CommandFailure(
            .unavailable,
            "the running node does not take that request; if it runs an older release, restart it and run this again"
        )
        guard socket.isListening, let token = try RunFile.read(from: folder.runFile)?.token else {
            throw failure
        }
        let client = NodeClient(base: socket.url, token: token, check: ListenerCheck(folder), socket: socket)
        do { return try await client.call(AdminProtocol.upstreams, query) } catch { throw failure }
    }
}

extension SetupReport {
    /// Prints the report, and throws its failure.
    fileprivate func show(json: Bool) throws {
        if json { try Terminal.show(json: self) } else { lines.forEach(Terminal.show) }
        if let failure { throw failure }
    }
}
