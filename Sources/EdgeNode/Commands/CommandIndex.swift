import ArgumentParser

/// The commands, grouped by task, for the parser, the first help screen and the command reference.
enum CommandIndex {
    struct Group: Sendable {
        let title: String
        /// The commands on the first help screen, each with a summary that fits on its line.
        var common: [(command: any ParsableCommand.Type, summary: String)] = []
        /// The commands that only `edgenode help all` lists.
        let others: [any ParsableCommand.Type]

        var commands: [any ParsableCommand.Type] { common.map { $0.command } + others }
    }

    static let groups = [
        Group(
            title: "Setup",
            common: [
                (RunCommand.self, "Run the node in the foreground"),
                (SetupCommand.self, "Set up a head office: a registry with TLS and tokens"),
                (ClientConfigCommand.self, "Point go, docker, podman or containerd at the node"),
                (ConfigCommand.self, "Check or show the configuration"),
            ],
            others: [ClientsCommand.self, ReloadCommand.self, KubernetesCommand.self, DataFolderCommand.self]),
        Group(
            title: "Sites and clusters",
            common: [
                (ClusterCommand.self, "Create a cluster and manage its members"),
                (SiteCommand.self, "Add, replace and remove sites"),
                (JoinCommand.self, "Join a site or a cluster with a token"),
                (RolloutCommand.self, "Send a release to sites, and wait until it has arrived"),
                (FleetCommand.self, "Show the state of every site"),
            ],
            others: [LeaveCommand.self, PeersCommand.self, PackageCommand.self]),
        Group(
            title: "Content",
            common: [
                (ListCommand.self, "List images and modules"),
                (WarmCommand.self, "Fetch images and modules before clients need them"),
                (PinCommand.self, "Protect images and modules from eviction"),
                (RemoveCommand.self, "Remove images and modules"),
            ],
            others: [
                UndeleteCommand.self, UnpinCommand.self, PinsCommand.self, PublishCommand.self,
                ExportCommand.self, ImportCommand.self, InventoryCommand.self,
            ]),
        Group(
            title: "Monitoring",
            common: [
                (StatusCommand.self, "Show cache usage, traffic and upstream health"),
                (DoctorCommand.self, "Diagnose problems"),
                (WhyCommand.self, "Show why an image or module is or is not served"),
            ],
            others: [TopCommand.self, AlarmsCommand.self, VersionCommand.self]),
        Group(
            title: "Backup and storage",
            others: [
                BackupCommand.self, RestoreCommand.self, VerifyCommand.self, CollectCommand.self,
                RetentionCommand.self, BucketCommand.self,
            ]),
        Group(
            title: "Access and security",
            others: [
                LoginCommand.self, LogoutCommand.self, CredentialsCommand.self, TokenCommand.self,
                PasswordCommand.self, TLSCommand.self, KeyCommand.self, ScanCommand.self,
                SignatureCommand.self,
            ]),
    ]

    /// Returns the help text that the arguments ask for, or nil if they are for the parser.
    static func help(for arguments: [String]) -> String? {
        switch arguments {
        case [], ["help"], ["--help"], ["-h"]: firstScreen
        case ["help", "all"], ["help", "--all"]: EdgeNodeCommand.helpMessage()
        default: nil
        }
    }

    private static var firstScreen: String {
        let sections = groups.filter { !$0.common.isEmpty }.map { group -> String in
            let lines = group.common.map { command, summary -> String in
                let name = command.configuration.commandName ?? ""
                return "  \(name)\(String(repeating: " ", count: max(2, 15 - name.count)))\(summary)"
            }
            return "\(group.title):\n\(lines.joined(separator: "\n"))"
        }
        return """
            edgenode is a peer-to-peer cache for Go modules and container images.

            Four ways to start:
              A cache on one machine    edgenode run
                                        eval "$(edgenode client-config go)"  # second shell
              A cluster of machines     sudo edgenode cluster init --start --zone oslo
                                        echo TOKEN | sudo edgenode join - --start
                                        or seeds and a token file in cluster.toml
              A head office with sites  sudo edgenode setup --name office.corp.example
                                        sudo edgenode site add shop-oslo
                                        echo TOKEN | sudo edgenode join -    # at the site
              Kubernetes                helm install edgenode CHART --set image=IMAGE
              Each has a tutorial in docs/tutorials (packaged in /usr/share/doc/edgenode).

            \(sections.joined(separator: "\n\n"))

            edgenode help COMMAND  shows a command's options and examples.
            edgenode help all      also lists backup, login, tls, peers, export and more.
            """
    }
}
