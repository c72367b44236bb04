import ArgumentParser
import NodeConfig
import NodeEnvironment
import Support

struct ReloadCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reload",
        abstract: "Reload the running node's configuration.",
        discussion: """
            Applies access rules, users, tokens, policy, registries, upstreams and certificates without \
            dropping connections, and lists the changes that need a restart. An invalid configuration is \
            not applied. The node reads the file that it was started with. Certificates and credential \
            files are reloaded automatically.

            EXAMPLES
              edgenode reload
              systemctl reload edgenode
            """)

    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        _ = try ConfigurationFile.load(options.config)
        for line in try await options.loadForRunningNode().runningNode().reload().lines {
            Terminal.show(line)
        }
    }
}

extension NodeConfiguration {
    /// Returns nil if the data directory has no run file.
    func nodeIfRunning() throws(CommandFailure) -> NodeClient? {
        try RunFile.read(from: DataDirectory(node.dataDirectory).runFile).map { NodeClient($0) }
    }

    /// - Throws: `CommandFailure.unavailable` if no node is running with the data directory.
    func runningNode() throws -> NodeClient {
        guard let running = try nodeIfRunning() else {
            throw CommandFailure(
                .unavailable, "no node is running with this data directory; start one with: edgenode run")
        }
        return running
    }
}
