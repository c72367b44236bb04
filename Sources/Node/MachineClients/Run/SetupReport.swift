import Problems
import Support

/// What a run has done, or with `isDryRun` would do. Its encoding is the output of `--json`.
package struct SetupReport: Encodable, Sendable {
    package struct File: Encodable, Sendable {
        package enum Action: String, Encodable, Sendable { case create, change, remove }

        package let action: Action
        package let path: String
        package let client: MachineClient
        /// In a dry run, the lines that would be added and removed, each after a sign.
        package let lines: [String]?
    }

    private enum CodingKeys: String, CodingKey {
        case changed, files, commands, route, checked, unchecked, notes, problems, error
        case isDryRun = "dry_run"
    }

    private static let userProblemLimit = 16

    package let isDryRun: Bool
    package var files: [File] = []
    package var commands: [String] = []
    /// What the node takes from the clients' settings.
    package var route: [String] = []
    package var checked: [String] = []
    package var unchecked: [String] = []
    package var notes: [String] = []
    package var problems: [Problem] = []
    /// The node reports these too. They do not fail the command, because any user can cause one.
    var userProblems: [Problem] = []
    /// Whether another program has changed one of the system's files during the run.
    var hasConflict = false

    /// Whether the machine was changed, or would be.
    package var changed: Bool { !files.isEmpty || !commands.isEmpty }

    /// The failure with which the command ends after it has printed the report.
    package var failure: CommandFailure? {
        problems.isEmpty
            ? nil : CommandFailure(.cannotCreate, problems.map(\.description).joined(separator: "\n"))
    }

    package var lines: [String] {
        var lines = isDryRun ? plannedFileLines : changedFileLines
        lines += commands.map { (isDryRun ? "would " : "done: ") + $0 }
        lines += route.map { "route: \($0)" }
        lines +=
            checked.map { "checked: \($0)" } + unchecked.map { "not checked: \($0)" }
            + notes.map { "note: \($0)" }
        let summary = changed ? "the client settings were changed" : "nothing was changed"
        return lines + [isDryRun ? "this was a dry run; nothing was changed" : summary]
    }

    private var plannedFileLines: [String] {
        files.flatMap { file in
            ["would \(file.action.rawValue) \(file.path)"]
                + (file.action == .change ? file.lines ?? [] : []).map { "    " + $0 }
        }
    }

    /// The files of all registries share one line.
    private var changedFileLines: [String] {
        var groups: [(action: File.Action, pattern: String, paths: [String])] = []
        for file in files {
            var segments = file.path.split(separator: "/", omittingEmptySubsequences: false)
            if segments.dropLast(2).last == "certs.d" { segments[segments.count - 2] = "*" }
            let pattern = segments.joined(separator: "/")
            if let index = groups.firstIndex(where: { $0.action == file.action && $0.pattern == pattern }) {
                groups[index].paths.append(file.path)
            } else {
                groups.append((file.action, pattern, [file.path]))
            }
        }
        return groups.map { action, pattern, paths in
            "\(action.rawValue)d " + (paths.count == 1 ? paths[0] : "\(pattern) (\(paths.count) files)")
        }
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(isDryRun, forKey: .isDryRun)
        try container.encode(changed, forKey: .changed)
        try container.encode(files, forKey: .files)
        try container.encode(commands, forKey: .commands)
        try container.encode(route, forKey: .route)
        try container.encode(checked, forKey: .checked)
        try container.encode(unchecked, forKey: .unchecked)
        try container.encode(notes, forKey: .notes)
        try container.encode(problems + userProblems, forKey: .problems)
        try container.encode(problems.first?.description, forKey: .error)
    }

    mutating func add(_ changes: FileChanges, on machine: Machine) {
        files += changes.changes.map { file in
            let action: File.Action =
                file.change?.current == nil ? .create : file.change?.wanted == nil ? .remove : .change
            return File(action: action, path: file.path, client: file.client, lines: file.change?.lines)
        }
        for failure in changes.failures {
            if let account = failure.account {
                add(failure, of: account, on: machine)
            } else if machine.task == .restore {
                problems.append(
                    Problem(
                        .localRestoreFailed, subject: failure.error.path, ["reason": failure.error.reason]))
            } else {
                if failure.error.isConflict { hasConflict = true }
                let problem = Problem(
                    .localClientUnconfigured, subject: failure.client.rawValue, ["reason": "\(failure.error)"]
                )
                if !problems.contains(problem) { problems.append(problem) }
            }
        }
    }

    private mutating func add(_ failure: FileChanges.Failure, of account: Account, on machine: Machine) {
        let client = failure.client.rawValue
        let note =
            "the \(client) settings of the user \(account.name) were not changed, because \(failure.error)"
        guard !notes.contains(note) else { return }
        notes.append(note)
        guard machine.task != .restore, userProblems.count < Self.userProblemLimit else { return }
        userProblems.append(
            Problem(
                .localUserSkipped, subject: account.name, ["client": client, "reason": "\(failure.error)"]))
    }
}
