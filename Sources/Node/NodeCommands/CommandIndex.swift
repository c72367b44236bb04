import ArgumentParser
import NodeRuntime

/// The commands, grouped by task, for the parser, the first help screen and the command reference.
package enum CommandIndex {
    private static let own: [CommandEntry] = [
        CommandEntry(RunCommand.self, .setup, 10, "Run the node in the foreground"),
        CommandEntry(
            ClientConfigCommand.self, .setup, 30, "Point go, docker, podman or containerd at the node"),
        CommandEntry(ConfigCommand.self, .setup, 40, "Check or show the configuration"),
        CommandEntry(ClientsCommand.self, .setup, 50),
        CommandEntry(ReloadCommand.self, .setup, 60),
        CommandEntry(KubernetesCommand.self, .setup, 70),
        CommandEntry(DataFolderCommand.self, .setup, 80),
        CommandEntry(ClusterCommand.self, .sites, 10, "Create a cluster and manage its members"),
        CommandEntry(JoinCommand.self, .sites, 30, "Join a site or a cluster with a token"),
        CommandEntry(LeaveCommand.self, .sites, 60),
        CommandEntry(PeersCommand.self, .sites, 70),
        CommandEntry(ListCommand.self, .content, 10, "List images and modules"),
        CommandEntry(WarmCommand.self, .content, 20, "Fetch images and modules before clients need them"),
        CommandEntry(PinCommand.self, .content, 30, "Protect images and modules from eviction"),
        CommandEntry(RemoveCommand.self, .content, 40, "Remove images and modules"),
        CommandEntry(UnpinCommand.self, .content, 60),
        CommandEntry(PinsCommand.self, .content, 70),
        CommandEntry(StatusCommand.self, .monitoring, 10, "Show cache usage, traffic and upstream health"),
        CommandEntry(DoctorCommand.self, .monitoring, 20, "Diagnose problems"),
        CommandEntry(WhyCommand.self, .monitoring, 30, "Show why an image or module is or is not served"),
        CommandEntry(TopCommand.self, .monitoring, 40),
        CommandEntry(AlarmsCommand.self, .monitoring, 50),
        CommandEntry(VersionCommand.self, .monitoring, 60),
        CommandEntry(VerifyCommand.self, .storage, 30),
        CommandEntry(CollectCommand.self, .storage, 40),
        CommandEntry(LoginCommand.self, .access, 10),
        CommandEntry(LogoutCommand.self, .access, 20),
        CommandEntry(CredentialsCommand.self, .access, 30),
        CommandEntry(TokenCommand.self, .access, 40),
        CommandEntry(PasswordCommand.self, .access, 50),
        CommandEntry(TLSCommand.self, .access, 60),
        CommandEntry(KeyCommand.self, .access, 70),
        CommandEntry(ScanCommand.self, .access, 80),
        CommandEntry(SignatureCommand.self, .access, 90),
    ]

    /// The commands of the cache and of the program's features.
    package static var groups: [(title: String, entries: [CommandEntry])] {
        let all = (own + Features.all.flatMap { $0.commands }).sorted { $0.rank < $1.rank }
        return CommandEntry.Group.allCases.map { group in (group.rawValue, all.filter { $0.group == group }) }
    }

    /// Returns the help text that the arguments ask for, or nil if they are for the parser.
    static func help(for arguments: [String]) -> String? {
        switch arguments {
        case [], ["help"], ["--help"], ["-h"]: firstScreen
        case ["help", "all"], ["help", "--all"]: EdgeNodeCommand.helpMessage()
        default: nil
        }
    }

    private static var firstScreen: String {
        let sections = groups.compactMap { title, entries -> String? in
            let lines = entries.compactMap { entry -> String? in
                let name = entry.command.configuration.commandName ?? ""
                let padding = String(repeating: " ", count: max(2, 15 - name.count))
                return entry.summary.map { "  \(name)\(padding)\($0)" }
            }
            return lines.isEmpty ? nil : "\(title):\n\(lines.joined(separator: "\n"))"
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
