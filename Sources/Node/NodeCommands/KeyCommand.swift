import ArgumentParser
import Gossip
import NodeEnvironment

struct KeyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "key",
        abstract: "Show this node's public key, creating the key pair if needed.",
        discussion: """
            The private key stays in the data directory (node.key, readable only by the node's user) and is \
            never shown.

            EXAMPLE
              sudo edgenode key
            """)

    @OptionGroup var options: ConfigurationOptions

    func run() throws {
        let folder = DataDirectory(try options.load().configuration.node.dataDirectory)
        try folder.enter()
        Terminal.show(try folder.loadOrCreateKey().id.description)
    }
}
