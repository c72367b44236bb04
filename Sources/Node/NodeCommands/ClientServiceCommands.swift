import ArgumentParser
import ClientProxy
import FoundationEssentials
import NodeEnvironment
import Support

/// The program of `edgenode-proxy.service`.
struct ClientProxyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "proxy",
        abstract: "Serve the sockets of edgenode-proxy.socket. systemd runs this command.",
        shouldDisplay: false)

    @Option(help: ArgumentHelp("Read the settings below this directory.", valueName: "directory"))
    var root = ""

    func run() throws {
        let environment = ProcessInfo.processInfo.environment
        guard environment["LISTEN_FDS"] == "2" else {
            throw CommandFailure(
                .usage,
                "this command needs two sockets from systemd; run: sudo systemctl start edgenode-proxy.socket"
            )
        }
        let server = ProxyServer(
            files: ProxyServer.Files(root: root), secrets: ProxySecrets(environment: environment)
        ) {
            Terminal.printError($0)
        }
        server.run()
    }
}

/// The program of `edgenode-hosts.service`.
struct ClientHostsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hosts",
        abstract: "Enter the registries in /etc/hosts while the DNS is silent. systemd runs this command.",
        shouldDisplay: false)

    @Flag(help: "Write only the last known address of docker.io and exit, without a lookup.") var saved =
        false
    @Flag(help: "Remove all entries and exit.") var remove = false

    func run() async throws {
        if saved || remove {
            return try await StateFile.onThread { [remove] in
                try HostsState.removeEntries(keepsDockerHub: !remove)
            }
        }
        let signals = Signals.events()
        let thread = try Thread(name: "hosts") {
            do {
                var keeper = try HostsKeeper { Terminal.printError($0) }
                ServiceManager(environment: ProcessInfo.processInfo.environment).ready()
                keeper.run()
            } catch {
                Self.exit(withError: error)
            }
        }
        thread.detach()
        _ = await signals.first { $0 == .stop }
        try await StateFile.onThread(HostsKeeper.stop)
    }
}
