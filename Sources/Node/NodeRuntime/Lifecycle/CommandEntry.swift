import ArgumentParser

/// A top-level command, and its place in the help and in the command reference.
package struct CommandEntry: Sendable {
    package enum Group: String, CaseIterable, Sendable {
        case setup = "Setup"
        case sites = "Sites and clusters"
        case content = "Content"
        case monitoring = "Monitoring"
        case storage = "Backup and storage"
        case access = "Access and security"
    }

    package let command: any ParsableCommand.Type
    package let group: Group
    /// Orders the commands of a group across all layers, lowest first.
    package let rank: Int
    /// The command's line on the first help screen. Without one, only `edgenode help all` lists it.
    package let summary: String?

    package init(_ command: any ParsableCommand.Type, _ group: Group, _ rank: Int, _ summary: String? = nil) {
        self.command = command
        self.group = group
        self.rank = rank
        self.summary = summary
    }
}
