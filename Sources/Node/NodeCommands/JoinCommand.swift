import ArgumentParser
import NodeCluster
import NodeRuntime
import NodeTrust
import Support

struct JoinCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join",
        abstract: "Join a cluster or a site with a token.",
        discussion: """
            With a token from `edgenode cluster init` or `cluster invite`, no member has to be online. With --start, \
            the node listens on the network, the service starts, and the command reports the members that it has met \
            and prints the commands for the clients. It can be repeated. The token decides whether private content is \
            shared; --share-private and --no-share-private fail if it differs. Without --start, start or restart the \
            node after joining. With --replace, a member of another cluster moves to the token's cluster, as \
            `edgenode cluster init --replace` describes.

            With a client token, the machine becomes a client node: the command starts the service, makes docker, \
            containerd, podman and go use it, and checks them. If a client cannot be configured, it prints the reason \
            and exits with status 73. --dry-run lists every change. `edgenode cluster invite --client` or \
            `edgenode site token SITE --client` prints the token, and `edgenode leave` undoes the command.

            With a token from `edgenode site add`, the node enrolls at the head office and gets its settings from \
            there. The command starts the service and prints the command for the site's clients. A node that is \
            already in the token's site keeps its key and is not restarted.

            With a token from `edgenode setup --add-node`, the machine becomes a further head office node.

            Use - to read the token from standard input, which keeps it out of the process list and of sudo's log. \
            The token may be quoted or wrapped over lines.

            EXAMPLES
              echo edgenode-join-v1:... | sudo edgenode join - --start
              echo edgenode-client-... | sudo edgenode join -
              echo edgenode-site-... | sudo edgenode join -
              sudo edgenode join - --proxy http://proxy.corp.example:3128 --json < token
            """)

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
            "The HTTP proxy for the head office, or for the upstreams of a client node. The node saves it. The "
                + "default is https_proxy, or else the saved proxy. An empty value removes it.",
            valueName: "url"))
    var proxy: String?
    @Flag(
        help:
            "With a cluster token, also listen on the network and start the service. Other tokens imply this."
    )
    var start = false
    @Option(
        help: ArgumentHelp(
            "A member to contact besides those in the token. May be repeated.", valueName: "host[:port]"))
    var seed: [String] = []
    @OptionGroup var sharing: PrivateSharing
    @Flag(
        help: ArgumentHelp(
            "Succeed if the node is already in the token's cluster, unless it is revoked. A site token, --start and "
                + "--replace imply this."))
    var ifMissing = false
    @Flag(
        help: "With a cluster token, move this node and its content from its present cluster to the token's.")
    var replace = false
    @OptionGroup(title: "With a client token") var setup: ClientSetupOptions
    @Flag(help: "With a client token, leave this machine's clients as they are.") var noConfigure = false
    @Flag(help: "Print one JSON object.") var json = false
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let text = try TokenInput.text(of: token)
        let isForSite = PastedToken.contains(SiteToken.prefix, in: text)
        let isForHeadOffice = PastedToken.contains(NodeToken.prefix, in: text)
        let isForClient = PastedToken.contains(ClientToken.prefix, in: text)
        if !start || isForSite || isForHeadOffice || isForClient, !seed.isEmpty || sharing.sharePrivate != nil
        {
            throw CommandFailure(
                .usage, "--seed and --share-private need --start and a token from `edgenode cluster`")
        }
        if replace, isForSite || isForHeadOffice || isForClient {
            throw CommandFailure(
                .usage, "--replace needs a member's token from `edgenode cluster`; omit it for this token")
        }
        if isForClient {
            // Pasted text can have several tokens, and the wrong one would make a till a member.
            guard !isForSite, !isForHeadOffice else {
                throw CommandFailure(
                    .usage, "the text has both a client token and a member's token; pass only one")
            }
            guard site == nil else {
                throw CommandFailure(.usage, "--site needs a token from `edgenode site add`")
            }
            guard !noConfigure || !setup.restartDocker && setup.root == nil else {
                throw CommandFailure(.usage, "--restart-docker and --root have no effect with --no-configure")
            }
            return try await ClientNodeJoin(command: self).run(try ClientToken(parsing: text))
        }
        guard !setup.dryRun, !setup.restartDocker, setup.root == nil, !noConfigure else {
            throw CommandFailure(
                .usage, "--dry-run, --restart-docker, --root and --no-configure need a client token")
        }
        let joining = JoinOptions(
            config: options.config, site: site, newKey: newKey, proxy: proxy, json: json)
        if isForSite {
            return try await Features.headOffice().joinSite(try SiteToken(parsing: text), options: joining)
        }
        guard site == nil, !newKey, proxy == nil else {
            throw CommandFailure(
                .usage, "--site, --new-key and --proxy need a token from `edgenode site add`")
        }
        guard isForHeadOffice else {
            return try await ClusterJoin(command: self, token: try ClusterToken(parsing: text)).run()
        }
        try await Features.headOffice().joinHeadOffice(try NodeToken(parsing: text), options: joining)
    }
}
