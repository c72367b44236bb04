import ArgumentParser
import NodeRuntime

/// The commands, grouped by task, for the parser, the first help screen and the command reference.
package enum CommandIndex {
    private static let own: [CommandEntry] = [
        CommandEntry(ClientsCommand.self, .setup, "Point docker, containerd, podman and go at the node"),
        CommandEntry(ConfigCommand.self, .setup, "Check or show the configuration"),
        CommandEntry(ReloadCommand.self, .setup),
        CommandEntry(RunCommand.self, .setup),
        CommandEntry(ClientConfigCommand.self, .setup),
        CommandEntry(KubernetesCommand.self, .setup),
        CommandEntry(DataFolderCommand.self, .setup),
        CommandEntry(ClusterCommand.self, .clusters, "Create a cluster and manage its members"),
        CommandEntry(JoinCommand.self, .clusters, "Join with a token, as a node or as a client"),
        CommandEntry(PeersCommand.self, .clusters, "List the cluster's nodes and clients"),
        CommandEntry(LeaveCommand.self, .clusters),
        CommandEntry(ListCommand.self, .content, "List images and modules, and whether they work offline"),
        CommandEntry(WarmCommand.self, .content, "Fetch images and modules before clients need them"),
        CommandEntry(PinCommand.self, .content, "Protect images and modules from eviction"),
        CommandEntry(UnpinCommand.self, .content),
        CommandEntry(PinsCommand.self, .content),
        CommandEntry(RemoveCommand.self, .content),
        CommandEntry(VerifyCommand.self, .content),
        CommandEntry(CollectCommand.self, .content),
        CommandEntry(StatusCommand.self, .monitoring, "Show cache usage, traffic and upstream health"),
        CommandEntry(DoctorCommand.self, .monitoring, "Diagnose problems"),
        CommandEntry(WhyCommand.self, .monitoring, "Show why an image or module is or is not served"),
        CommandEntry(TopCommand.self, .monitoring),
        CommandEntry(AlarmsCommand.self, .monitoring),
        CommandEntry(VersionCommand.self, .monitoring),
        CommandEntry(LoginCommand.self, .access),
        CommandEntry(LogoutCommand.self, .access),
        CommandEntry(CredentialsCommand.self, .access),
        CommandEntry(TokenCommand.self, .access),
        CommandEntry(PasswordCommand.self, .access),
        CommandEntry(TLSCommand.self, .access),
        CommandEntry(KeyCommand.self, .access),
        CommandEntry(ScanCommand.self, .access),
        CommandEntry(SignatureCommand.self, .access),
    ]

    /// The commands of the cache and of the program's features.
    package static var groups: [(title: String, entries: [CommandEntry])] {
        let all = own + Features.all.flatMap { $0.commands }
        return CommandEntry.Group.allCases.compactMap { group in
            let entries = all.filter { $0.group == group }
            return entries.isEmpty ? nil : (group.rawValue, entries)
        }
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
            edgenode is a peer-to-peer cache for container images and Go modules.

            A cache on one machine:
              sudo edgenode clients configure
            Several machines that keep working offline:
              sudo edgenode cluster init --start --zone oslo  # on the first; prints TOKEN
              echo TOKEN | sudo edgenode join - --start       # on each of the others
              sudo edgenode cluster invite --client           # a token for laptops and CI
            A head office that sends releases to many sites:
              sudo edgenode setup --name hq.corp.example --site-scope rollouts

            \(sections.joined(separator: "\n\n"))

            edgenode help COMMAND  shows a command's options and examples.
            edgenode help all      also lists run, rm, login, tls, backup and more.
            Tutorials, also for Kubernetes: /usr/share/doc/edgenode/docs/tutorials
            """
    }
}
