import ArgumentParser
import FleetHeadOffice
import NodeCommands

struct SiteSecureClientsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "secure-clients",
        abstract: "Make sites stop accepting the client credentials of release 0.6.0.",
        discussion: ClusterSecureClientsCommand.explanation)

    @Argument(help: "A site's name, or a pattern such as '*'.") var name: String
    @OptionGroup var options: FleetOptions

    func run() async throws { try await options.send(SiteChange(.secureClients, name)) }
}
