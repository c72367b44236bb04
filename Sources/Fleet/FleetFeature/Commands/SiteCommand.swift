import ArgumentParser
import FleetHeadOffice
import FleetModel
import FoundationEssentials
import HeadOfficeSetup
import NodeCommands
import NodeConfig
import NodeRuntime
import NodeTrust
import Support

struct SiteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "site", abstract: "Add, replace and remove the sites of this head office.",
        discussion: """
            EXAMPLES
              sudo edgenode site add shop-oslo --label region=north --time-zone Europe/Oslo
              sudo edgenode site add 'shop-*' --imaging --valid 90d
              sudo edgenode site add shop-oslo --if-missing --token-file - --json < secret
              sudo edgenode site set shop-oslo --scope rollouts --allow oci/site/tools
              sudo edgenode site token shop-oslo --client
              sudo edgenode site replace shop-oslo --node oslo-2
            """,
        subcommands: [
            Add.self, List.self, Show.self, Update.self, SiteConfigCommand.self, Token.self, Revoke.self,
            Replace.self, Remove.self,
            Adopt.self, SiteSecureClientsCommand.self,
            SiteDoctorCommand.self, SiteLogsCommand.self, SiteAlarmsCommand.self,
        ], defaultSubcommand: List.self)

    private static let stolenHelp: ArgumentHelp =
        "Also end the logins that the node has signed. Those client nodes must join again."

    struct SettingOptions: ParsableArguments {
        @Option(
            help: ArgumentHelp("A label for rollouts to select. May be repeated.", valueName: "key=value"))
        var label: [String] = []
        @Option(
            help: ArgumentHelp("The time zone of rollout windows, such as Europe/Oslo.", valueName: "zone"))
        var timeZone: String?
        @Option(
            help: ArgumentHelp(
                "A DNS name or address for the site's certificates. May be repeated.", valueName: "host"))
        var certificateName: [String] = []
        @Option(
            help: ArgumentHelp(
                "The URL at which the site reaches the head office, if not the default.", valueName: "url"))
        var parent: String?
        @Option(
            help: ArgumentHelp(
                "The private content that the site may pull: rollouts (only that of its rollouts), all (all hosted "
                    + "content too), or default (access.site_scope).", valueName: "scope"))
        var scope: String?
        @Option(
            help: ArgumentHelp(
                "Further content that the site may pull, such as oci/site/tools. May be repeated.",
                valueName: "pattern"))
        var allow: [String] = []

        func change(_ action: SiteChange.Action, _ name: String) -> SiteChange {
            var change = SiteChange(action, name)
            (change.labels, change.certificateNames) = (label, certificateName)
            (change.timeZone, change.parent) = (timeZone, parent)
            (change.scope, change.allow) = (scope, allow)
            return change
        }
    }

    struct TokenOptions: ParsableArguments {
        @Option(help: ArgumentHelp("How long the token is valid.", valueName: "duration")) var valid = "7d"
        @Flag(help: "Let the token enroll only one node.") var singleUse = false
        @Option(
            help: ArgumentHelp(
                "Derive the token from the secret in this file, or - for standard input. The secret has at least 32 "
                    + "characters, and yields the same token each time.", valueName: "file"))
        var tokenFile: String?

        func applied(to change: SiteChange) throws -> SiteChange {
            var change = change
            change.validSeconds = try DurationText.parse(valid, option: "--valid").components.seconds
            change.singleUse = singleUse
            guard let tokenFile else { return change }
            let text: String
            do throws(TextFileError) { text = try TextFile(tokenFile, limit: 1 << 20).text } catch {
                // The value may be the secret itself, by mistake.
                throw CommandFailure(.noInput, "the file of --token-file: \(error.reason)")
            }
            change.tokenSecret = try SiteToken.secret(supplied: text)
            return change
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Add a site, and print the command with which its nodes join.")

        @Argument(help: "The site's name, or a pattern with --imaging.") var name: String
        @Flag(help: "Create a token for a machine image: each machine that joins creates a new site.")
        var imaging = false
        @Flag(
            help: "If the site or imaging token exists, apply the settings to it, and create no random token."
        )
        var ifMissing = false
        @OptionGroup var settings: SettingOptions
        @OptionGroup var token: TokenOptions
        @OptionGroup var options: FleetOptions

        func run() async throws {
            var change = try token.applied(to: settings.change(imaging ? .imaging : .add, name))
            change.ifMissing = ifMissing
            try await options.send(change)
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "List the sites and the valid tokens.")

        @OptionGroup var options: FleetOptions

        func run() async throws {
            try options.show(
                try await options.location.client().call(SiteRoutes.list, nil), as: SiteText.list)
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show a site's settings, machines, valid tokens and problems.")

        @Argument(help: "The site's name.") var name: String
        @OptionGroup var options: FleetOptions

        func run() async throws {
            let client = try options.location.client()
            var listing = try await client.call(SiteRoutes.list, name)
            let machines = await client.machines(ofSite: name)?.machines
            for index in listing.sites.indices { listing.sites[index].machines = machines }
            try options.show(listing, as: SiteText.details)
            guard !options.json else { return }
            let site = try await client.fleet().sites.first { $0.name == name }
            site.map(SiteText.problems)?.forEach(Terminal.show)
        }
    }

    struct Update: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set",
            abstract: "Change a site's labels, scope, time zone, certificate names, CA or parent.",
            discussion: "An empty --time-zone or --parent restores the default.")

        @Argument(help: "The site's name.") var name: String
        @OptionGroup var settings: SettingOptions
        @Option(help: ArgumentHelp("A label to remove. May be repeated.", valueName: "key"))
        var removeLabel: [String] = []
        @Option(help: ArgumentHelp("A certificate name to remove. May be repeated.", valueName: "host"))
        var removeCertificateName: [String] = []
        @Option(help: ArgumentHelp("A pattern of --allow to remove. May be repeated.", valueName: "pattern"))
        var removeAllow: [String] = []
        @Option(
            help: ArgumentHelp(
                "Who has the key of the site's CA: only the head office, or every node. After a change, the site's clients must run their command again.",
                valueName: "head-office|shared"),
            transform: { text in
                guard let kind = SiteAuthority.Kind(rawValue: text) else {
                    throw ValidationError("use head-office or shared")
                }
                return kind
            })
        var ca: SiteAuthority.Kind?
        @Flag(help: "Succeed if a label, certificate name or pattern to remove is already absent.")
        var ifExists = false
        @OptionGroup var options: FleetOptions

        func run() async throws {
            var change = settings.change(.set, name)
            change.ca = ca
            change.ifExists = ifExists
            change.removeLabels = removeLabel
            change.removeCertificateNames = removeCertificateName
            change.removeAllow = removeAllow
            try await options.send(change)
        }
    }

    struct Token: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Create a token with which more nodes can join a site.",
            discussion: """
                With --client, the token is for tills, runners and laptops. They become client nodes, which pull \
                through the site's nodes and get none of the site's secrets.
                """)

        @Argument(help: "The site's name.") var name: String
        @Flag(help: "Create a token for client nodes.") var client = false
        @Option(
            help: ArgumentHelp(
                "With --client: where client nodes reach a node of the site, if not at the address that it reports. "
                    + "May be repeated.", valueName: "host:port"))
        var address: [String] = []
        @OptionGroup var token: TokenOptions
        @OptionGroup var options: FleetOptions

        func run() async throws {
            guard client || address.isEmpty else {
                throw CommandFailure(.usage, "--address requires --client")
            }
            var change = try token.applied(to: SiteChange(client ? .clientToken : .token, name))
            change.addresses = client ? address : nil
            try await options.send(change)
        }
    }

    struct Revoke: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Revoke a token of a site or of setup --add-node, and list the nodes that have joined with it."
        )

        @Argument(help: "The token, or its ID from edgenode site list.") var token: String
        @Flag(help: "For a client token: also remove the client nodes that have joined with it.")
        var withNodes = false
        @OptionGroup var options: FleetOptions

        func run() async throws {
            var change = SiteChange(.revoke, token)
            change.withNodes = withNodes ? true : nil
            var secret: String?
            if PastedToken.contains(NodeToken.prefix, in: token) {
                secret = try NodeToken(parsing: token).fields.secret
            } else if PastedToken.contains(SiteToken.prefix, in: token) {
                secret = try SiteToken(parsing: token).secret
            } else if PastedToken.contains(ClientToken.prefix, in: token) {
                let parsed = try ClientToken(parsing: token)
                change.name = parsed.id?.description ?? ""
                change.site = parsed.site
            }
            if let secret { change.name = SiteListing.Token.id(hash: SiteToken.hash(of: secret)) }
            try await options.send(change)
        }
    }

    struct Replace: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Revoke a site's nodes and tokens, and print the command for the new machines.",
            discussion:
                "The site keeps its CA. If a machine was stolen, remove the site and add it again instead.")

        @Argument(help: "The site's name.") var name: String
        @Option(help: "The name or key of the only node to replace.") var node: String?
        @Flag(help: stolenHelp) var stolen = false
        @OptionGroup var token: TokenOptions
        @OptionGroup var options: FleetOptions

        func run() async throws {
            let change = try token.applied(to: SiteChange(.replace, name))
            if stolen { try await options.revokeSigners(of: change, node: node) }
            try await options.send(change, node: node)
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove a site or one node, and end its access.")

        @Argument(help: "The site's name.") var name: String
        @Option(help: "The name or key of a node or client node to remove. The site stays.") var node: String?
        @Flag(
            help:
                "Take --node for a client node, even if it has never reported or has the name of a site's node."
        )
        var client = false
        @Flag(help: stolenHelp) var stolen = false
        @Flag(help: "Succeed if the site or node is already absent.") var ifExists = false
        @OptionGroup var options: FleetOptions

        func run() async throws {
            var change = SiteChange(client ? .removeClient : .remove, name)
            change.ifExists = ifExists
            guard !stolen || node != nil && !client else {
                throw CommandFailure(.usage, "--stolen needs --node with one of the site's nodes")
            }
            if stolen {
                try await options.revokeSigners(of: change, node: node)
                // The node may have been removed before the theft was noticed.
                change.ifExists = true
            }
            try await options.send(change, node: node)
        }
    }

    struct Adopt: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Add sites that are configured by hand and already report to this node.",
            discussion:
                "Their current keys and labels become their records. Check them first with edgenode fleet. "
                + "A pattern and --all select only sites that already count; adopt a candidate by its name.")

        @Argument(help: "A site's name, or a pattern such as 'shop-*'.") var name: String?
        @Flag(help: "Adopt all sites that already count.") var all = false
        @Option(
            help: ArgumentHelp(
                "Adopt the candidate with this key, or add any node to an existing site.",
                valueName: "key"))
        var node: String?
        @OptionGroup var settings: SettingOptions
        @OptionGroup var options: FleetOptions

        func run() async throws {
            guard all == (name == nil) else { throw CommandFailure(.usage, "specify either a site or --all") }
            try await options.send(settings.change(.adopt, name ?? "*"), node: node)
        }
    }
}

extension FleetOptions {
    /// Ends the logins that the nodes of a removal or replacement have signed.
    fileprivate func revokeSigners(of removal: SiteChange, node: String?) async throws {
        var change = SiteChange(.revokeSigner, removal.name)
        change.ifExists = removal.ifExists
        change.node = node
        let reply = try await location.client().call(SiteRoutes.change, change)
        for note in reply.notes ?? [] { Terminal.printError("note: \(note)") }
        if !json { SiteText.outcome(of: change, reply).forEach(Terminal.show) }
    }

    func send(_ change: SiteChange, node: String? = nil) async throws {
        var change = change
        change.node = node
        do {
            let reply = try await location.client().call(SiteRoutes.change, change)
            guard change.tokenSecret == nil || reply.changed != nil else {
                throw CommandFailure(
                    .incomplete,
                    "the head office's release has ignored --token-file and issued a random token; upgrade and "
                        + "restart it, and repeat the command with --if-missing")
            }
            try show(reply) { SiteText.outcome(of: change, $0) }
            try change.checkScope(in: reply)
        } catch var error as NodeClient.Unreachable {
            if location.url == nil, let (configuration, file) = try? location.options.load(),
                configuration.secureOrigin == nil, (try? SetupFile(beside: file))?.exists != true
            {
                error.remedy = "set up the head office first: sudo edgenode setup --name HOST"
            }
            throw error
        }
    }

    fileprivate func show(_ listing: SiteListing, as text: (SiteListing) -> [String]) throws {
        try show(listing, lines: text(listing))
        for note in listing.notes ?? [] { Terminal.printError("note: \(note)") }
    }
}
