import ArgumentParser
import NodeCluster
import NodeTrust
import Support

package struct ClusterSecureClientsCommand: AsyncParsableCommand {
    package static let explanation = """
        Release 0.6.0 derives the certificates, tokens and logins of client nodes from a secret that removed nodes and old \
        join tokens have too. They stay accepted until you run this command, which cannot be undone.

        First upgrade all nodes, and let each upgraded client node connect once. A client node that has not done so \
        must join again, and unused client tokens of release 0.6.0 stop working.
        """

    package static let configuration = CommandConfiguration(
        commandName: "secure-clients", abstract: "Stop accepting the client credentials of release 0.6.0.",
        discussion: explanation + " Requires the root key.")

    @OptionGroup var options: ConfigurationOptions

    package init() {}

    package func run() async throws {
        let location = try ClusterCommandContext(options)
        try location.checkUsesInvitations()
        guard try location.folder.acceptsLegacyClients() else {
            return Terminal.show("the cluster already refuses the client credentials of release 0.6.0")
        }
        try await location.revoke(serials: [LegacyClientAuthority.revocationID], node: nil)
        Terminal.show("each member that has the list refuses the client credentials of release 0.6.0")
    }
}
