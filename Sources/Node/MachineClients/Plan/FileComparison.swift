import FoundationEssentials
import Support

/// One file's present content, the content that a plan wants, and the records for the way from one to the other.
struct FileComparison: Codable, Sendable {
    struct Change: Codable, Sendable {
        /// Nil if the file does not exist.
        let current: Data?
        let wanted: Data?
        /// Describes the file both before and after the change.
        var record: SetupRecords.File
        var missingDirectories: [String]
        /// In a dry run, the lines that would be added and removed, each after a sign.
        var lines: [String]?
    }

    let path: String
    var client: MachineClient
    /// The user in whose home the file is.
    var account: Account?
    var isSecret: Bool
    /// The record once the file is as planned. Nil if the file then has no change of edgenode's.
    var record: SetupRecords.File?
    /// Nil if the file is as planned.
    var change: Change?

    /// Compares the files of a plan, and the recorded ones that the plan omits. Blocks.
    static func all(of plan: ClientPlan, recorded: [String: SetupRecords.File], on machine: Machine) -> (
        files: [FileComparison], failures: [(client: MachineClient, error: SettingsError)]
    ) {
        let planned = Set(plan.files.map(\.path))
        let released = recorded.filter { !planned.contains($0.key) }.sorted { $0.key < $1.key }
            .map { ClientPlan.File(path: $0.key, client: $0.value.client, edits: []) }
        var files: [FileComparison] = []
        var failures: [(client: MachineClient, error: SettingsError)] = []
        for file in plan.files + released {
            do throws(SettingsError) { files.append(try FileComparison(file, on: machine)) } catch {
                failures.append((file.client, error))
            }
        }
        return (files, failures)
    }

    private init(_ file: ClientPlan.File, on machine: Machine) throws(SettingsError) {
        path = file.path
        client = file.client
        isSecret = file.isSecret
        let missing = machine.root.missingDirectories(above: path)
        let current = try machine.root.read(path)
        let base = try machine.read(path)
        var wanted = base
        for edit in file.edits {
            wanted = edit.applied(to: wanted ?? [])
            if wanted == nil { throw SettingsError(path, "is not a JSON object") }
        }
        // The next run could not read the file, and so could not restore it.
        guard wanted?.count ?? 0 <= machine.root.fileLimit else {
            throw SettingsError(path, "would be larger than \(machine.root.fileLimit >> 10) KiB")
        }
        var record = SetupRecords.File(
            client: file.client, original: base.map { Data($0) }, written: Self.digests(of: [wanted]),
            edits: file.edits)
        self.record = file.edits.isEmpty ? nil : record
        guard wanted != current else { return }
        let earlierEdits = machine.records.files[path]?.edits ?? []
        record.edits = earlierEdits.filter { !file.edits.contains($0) } + file.edits
        record.written = Self.digests(of: [current, wanted])
        change = Change(
            current: current.map { Data($0) }, wanted: wanted.map { Data($0) }, record: record,
            missingDirectories: missing)
        guard machine.isDryRun else { return }
        change?.lines = wanted.flatMap { isSecret ? nil : Self.difference(from: current ?? [], to: $0) } ?? []
    }

    private static func digests(of contents: [[UInt8]?]) -> [String] {
        contents.compactMap { $0.map { "\(Digest(of: $0))" } }
    }

    private static func difference(from current: [UInt8], to wanted: [UInt8]) -> [String] {
        let difference = MarkedText.lines(of: wanted).difference(from: MarkedText.lines(of: current))
        return (difference.removals + difference.insertions).map { step -> String in
            let signed: String
            switch step {
            case .remove(_, let line, _): signed = "- " + TextDecoding.trimmed(line)
            case .insert(_, let line, _): signed = "+ " + TextDecoding.trimmed(line)
            }
            // The URL of a proxy may contain a password.
            guard let start = signed.firstRange(of: "://")?.upperBound,
                let end = signed[start...].lastIndex(of: "@")
            else { return signed }
            return signed[..<start] + "***" + signed[end...]
        }
    }
}
