import ArgumentParser
import FleetModel
import Gossip
import HeadOfficeSetup
import NodeCluster
import Support

struct JoinCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join",
        abstract: "Join a site or a cluster with a token.",
        discussion: """
            With a token from `edgenode site add`, the node enrolls at the head office and gets its settings from \
            there. The command starts the service and prints the command for the site's clients. A node that is \
            already in the token's site keeps its key and is not restarted.

            With a token from `edgenode setup --add-node`, the machine becomes a further head office node.

            With a token from `edgenode cluster invite`, no member has to be online. Start or restart the node after \
            joining.

            Use - to read the token from standard input, which keeps it out of the process list and of sudo's log. \
            The token may be quoted or wrapped over lines.

            EXAMPLES
              echo edgenode-site-... | sudo edgenode join -
              sudo edgenode join - --proxy http://proxy.corp.example:3128 --json < token
              edgenode join edgenode-join-v1:...
            """)

    private struct ClusterResult: Encodable {
        let changed: Bool
        let cluster: String
    }

    @Argument(help: ArgumentHelp("The token, or - for standard input.", valueName: "token"))
    var token: String
    @Option(
        help: ArgumentHelp(
            "The site to create, with a token that enrolls many sites. The default is the node's name, with a "
                + "suffix if that is taken.", valueName: "name"))
    var site: String?
    @Flag(help: "Join a site with a new key, because this machine is a clone of an enrolled one.")
    var newKey = false
    @Option(
        help: ArgumentHelp(
            "The HTTP proxy for the head office, which the node saves. The default is https_proxy, or else the "
                + "saved proxy. An empty value removes it.", valueName: "url"))
    var proxy: String?
    @Flag(help: "Succeed if the node is already in the token's cluster. A site token implies this.")
    var ifMissing = false
    @Flag(help: "Print one JSON object.") var json = false
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let text = try TokenInput.text(of: token)
        if PastedToken.contains(SiteToken.prefix, in: text) {
            return try await SiteJoin(command: self).run(try SiteToken(parsing: text))
        }
        guard site == nil, !newKey, proxy == nil else {
            throw CommandFailure(
                .usage, "--site, --new-key and --proxy need a token from `edgenode site add`")
        }
        if PastedToken.contains(NodeToken.prefix, in: text) {
            return try await SetupJoin(text, options: options, json: json).run()
        }
        try joinCluster(try ClusterToken(parsing: text))
    }

    private func joinCluster(_ token: ClusterToken) throws {
        let location = try ClusterCommandContext(options)
        let cluster = "\(ClusterID(root: token.root))"
        let isMember =
            ifMissing && (try? ClusterMembership.read(location.folder.membership))?.root == token.root
        if !isMember { try location.admission.join(token) }
        if json {
            try FleetText.show(json: ClusterResult(changed: !isMember, cluster: cluster))
        } else if isMember {
            Terminal.show("this node is already in the cluster \(cluster); nothing changed")
        } else {
            Terminal.show("joined the cluster \(cluster), zone \(token.invitation.zone)")
            Terminal.show("next: start or restart the node")
        }
    }
}
