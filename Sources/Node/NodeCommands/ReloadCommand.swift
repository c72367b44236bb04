import ArgumentParser
import NodeConfig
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
