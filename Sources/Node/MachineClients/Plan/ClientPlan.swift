import OCI
import Problems
import Support

/// The state that a machine's clients should have, and the steps that lead there. Making a plan changes nothing. A file
/// that an earlier plan has changed and this one omits is restored.
package struct ClientPlan {
    package struct File: Equatable {
        package let path: String
        package let client: MachineClient
        /// Whether a new file is readable only by its owner, and its content is never shown.
        package var isSecret = false
        /// Applied in order to the file without edgenode's changes.
        package var edits: [FileEdit]
    }

    /// A pull that shows whether a client uses the node.
    package struct Check: Equatable {
        package enum Tool: Equatable { case docker, ctr, cri, containers, go }

        package let tool: Tool
        package let client: MachineClient
        /// Nil for go.
        package let registry: RegistryHost?
        /// Whether the user's signature policy rejects the unsigned image that the check pulls.
        package var expectsRejection = false
    }

    package private(set) var files: [File] = []
    /// The files in homes, which the users' processes have compared with their own plans.
    var userFiles: [FileComparison] = []
    var userFailures: [FileChanges.Failure] = []
    package var commands: [PlannedCommand] = []
    package var checks: [Check] = []
    /// What the user should know about settings that work as intended.
    package var notes: [String] = []
    /// The clients that do not use the node, or not yet. Each makes the command exit with status 73.
    package var refusals: [Problem] = []
    /// The node reports these too, but they do not fail the command.
    var warnings: [Problem] = []
    /// What the node takes from the clients' settings, without passwords.
    var route: [String] = []
    /// How the clients reach their sources without the node.
    var clientRoutes: [RoutePlan.Client] = []
    /// Whether the running dockerd lacks a setting that it reads only at its start.
    package var needsDockerRestart = false
    /// The CA of dockerd's tunnels, if it has any.
    var dockerAuthority: DockerAuthority?
    /// The file of containerd whose change needs a restart.
    package var containerdConfigFile: String?

    package init() {}

    package mutating func edit(
        _ path: String, _ edit: FileEdit, for client: MachineClient, isSecret: Bool = false
    ) {
        if let index = files.firstIndex(where: { $0.path == path }) {
            files[index].edits.append(edit)
        } else {
            files.append(
                File(path: path, client: client, isSecret: isSecret, edits: [edit]))
        }
    }

    /// - Parameter reason: says what is in the way, and what the user can do about it.
    package mutating func refuse(_ client: MachineClient, _ reason: String) {
        let problem = Problem(.localClientUnconfigured, subject: client.rawValue, ["reason": reason])
        if !refusals.contains(problem) { refusals.append(problem) }
    }

    /// Returns the registries for which a client may use the node, and tells the user about the others.
    mutating func admit(_ routes: [RegistryRoute], of client: MachineClient, on machine: Machine)
        -> [RegistryHost]
    {
        let skipped = routes.compactMap { route in
            machine.routes.obstacle(for: client, on: route).map { (registry: route.registry, reason: $0) }
        }
        skip(skipped, for: client.rawValue)
        return routes.map(\.registry).filter { registry in !skipped.contains { $0.registry == registry } }
    }

    /// Tells the user that registries deliberately get no mirror.
    mutating func skip(_ skipped: [(registry: RegistryHost, reason: String)], for who: String) {
        var reasons: [String] = []
        for (_, reason) in skipped where !reasons.contains(reason) { reasons.append(reason) }
        for reason in reasons {
            let names = skipped.filter { $0.reason == reason }.map(\.registry.text)
            notes.append("\(who) pulls \(names.joined(separator: ", ")) without the node, because \(reason)")
        }
    }
}

/// A step of a plan that is not a change to a file.
package struct PlannedCommand {
    package enum Stage: Sendable {
        /// Removes another setup. The machine is then inspected and planned again.
        case replacement
        /// No file is changed if the command fails.
        case beforeFiles
        case afterFiles
    }

    /// What the command does, in the imperative: "reload dockerd".
    package let summary: String
    package let stage: Stage
    /// If not nil, the command runs only if one of these files changes.
    package let ifChanged: [String]?
    package let perform: (Machine) throws -> Void
    /// Whether the command changes only the node's data directory, and so applies below a root directory too.
    private(set) var isForNode = false

    package init(
        _ summary: String, _ stage: Stage, ifChanged: [String]? = nil,
        perform: @escaping (Machine) throws -> Void
    ) {
        self.summary = summary
        self.stage = stage
        self.ifChanged = ifChanged
        self.perform = perform
    }

    init(forNode summary: String, _ stage: Stage, perform: @escaping (Machine) throws -> Void) {
        self.init(summary, stage, perform: perform)
        isForNode = true
    }

    /// - Parameter words: a program's name and its arguments.
    package init(_ summary: String, _ stage: Stage, ifChanged: [String]? = nil, running words: [String]) {
        self.init(summary, stage, ifChanged: ifChanged) { try $0.run(words, within: .seconds(180)) }
    }
}
