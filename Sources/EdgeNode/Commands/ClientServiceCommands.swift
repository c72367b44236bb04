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
        abstract: "Keep the registries' addresses in /etc/hosts. systemd runs this command.",
        shouldDisplay: false)

    @Flag(help: "Write the last known addresses and exit, without a lookup.") var saved = false

    func run() async throws {
        if saved {
            var keeper = HostsKeeper { Terminal.printError($0) }
            keeper.synchronize()
            return
        }
        let signals = Signals.events()
        let thread = try Thread(name: "hosts") {
            var keeper = HostsKeeper { Terminal.printError($0) }
            keeper.run()
        }
        thread.detach()
        _ = await signals.first { $0 == .stop }
        try await StateFile.onThread(HostsKeeper.stop)
    }
}
