import ArgumentParser

/// A top-level command, and its place in the help and in the command reference.
package struct CommandEntry: Sendable {
    /// The last two groups have the commands of hosting and of the fleet.
    package enum Group: String, CaseIterable, Sendable {
        case setup = "Setup"
        case clusters = "Clusters"
        case content = "Content"
        case monitoring = "Monitoring"
        case access = "Access and security"
        case hosting = "Hosting"
        case fleet = "Fleet"
    }

    package let command: any ParsableCommand.Type
    package let group: Group
    /// The command's line on the first help screen. Without one, only `edgenode help all` lists it.
    package let summary: String?

    package init(_ command: any ParsableCommand.Type, _ group: Group, _ summary: String? = nil) {
        self.command = command
        self.group = group
        self.summary = summary
    }
}
