import FoundationEssentials
import Glibc
import Support

/// The difference between a plan and the machine's files, and the procedure that applies it. All methods block.
struct FileChanges {
    struct Change {
        let path: String
        let client: MachineClient
        let account: Account?
        let isSecret: Bool
        /// Nil if the file does not exist.
        let current: [UInt8]?
        let wanted: [UInt8]?
    }

    /// A file that stays as it is, with its record.
    struct Failure {
        let client: MachineClient
        let account: Account?
        let error: SettingsError
    }

    private(set) var changes: [Change] = []
    private(set) var failures: [Failure] = []
    /// The records that describe each file both before and after its change.
    private var pendingFiles: [String: SetupRecords.File]
    private var newDirectories: [String: Account?] = [:]
    /// The records of the files once they are changed.
    private var finalFiles: [String: SetupRecords.File]
    private let machine: Machine

    init(_ plan: ClientPlan, on machine: Machine) {
        self.machine = machine
        pendingFiles = machine.records.files
        finalFiles = machine.records.files
        let planned = Set(plan.files.map(\.path))
        let released = machine.records.files.filter { !planned.contains($0.key) }.sorted { $0.key < $1.key }
            .map {
                ClientPlan.File(path: $0.key, client: $0.value.client, account: $0.value.account, edits: [])
            }
        for file in plan.files + released {
            do throws(SettingsError) { try add(file) } catch {
                failures.append(Failure(client: file.client, account: file.account, error: error))
            }
        }
    }

    private mutating func add(_ file: ClientPlan.File) throws(SettingsError) {
        let path = file.path
        let current = try machine.access.read(path, as: file.account)
        let base = try machine.read(path, as: file.account)
        var wanted = base
        for edit in file.edits {
            wanted = edit.applied(to: wanted ?? [])
            if wanted == nil { throw SettingsError(path, "is not a JSON object") }
        }
        let missing = try machine.access.perform(as: file.account) { $0.missingDirectories(above: path) }
        var record = SetupRecords.File(
            client: file.client, account: file.account, original: base.map { Data($0) },
            written: Self.digests(of: [wanted]), edits: file.edits)
        finalFiles[path] = file.edits.isEmpty ? nil : record
        guard wanted != current else { return }
        let earlierEdits = machine.records.files[path]?.edits ?? []
        record.edits = earlierEdits.filter { !file.edits.contains($0) } + file.edits
        record.written = Self.digests(of: [current, wanted])
        pendingFiles[path] = record
        for directory in missing { newDirectories.updateValue(file.account, forKey: directory) }
        changes.append(
            Change(
                path: path, client: file.client, account: file.account, isSecret: file.isSecret,
                current: current, wanted: wanted))
    }

    private static func digests(of contents: [[UInt8]?]) -> [String] {
        contents.compactMap { $0.map { "\(Digest(of: $0))" } }
    }

    func includes(anyOf paths: [String]) -> Bool { changes.contains { paths.contains($0.path) } }

    /// Finds a read-only file system or directory without writing to it.
    func checkWritable() throws(SettingsError) {
        let root = machine.root
        for change in changes where change.account == nil {
            let outermost = root.missingDirectories(above: change.path).first ?? change.path
            let directory = MachineRoot.directory(of: root.locate(outermost))
            guard access(directory, W_OK) == 0 else { throw MachineRoot.failure("written", change.path) }
        }
    }

    /// Changes the files. All of the system's new files are on the disk before the first is put in place.
    /// - Parameter prepare: runs between these two steps.
    /// - Throws: only before any file is changed. Later errors are added to `failures`.
    mutating func apply(prepare: () throws -> Void) throws {
        let root = machine.root
        let isRestoring = machine.task == .restore
        var pendingRecords = machine.records
        pendingRecords.files = pendingFiles
        pendingRecords.directories.merge(newDirectories) { $1 }
        // The present records cover a restore, which must work on a full disk.
        if !isRestoring, !changes.isEmpty { try pendingRecords.save(in: root) }
        var staged: [String: StagedFile] = [:]
        do {
            for change in changes where change.account == nil && !isRestoring {
                staged[change.path] = try change.wanted.map {
                    try StagedFile($0, for: change.path, in: root, isSecret: change.isSecret)
                }
            }
            try prepare()
        } catch {
            staged = [:]
            _ = removeEmpty(newDirectories)
            throw error
        }
        var applied: [Change] = []
        // Removals make room for the files that are restored.
        let ordered =
            isRestoring ? changes.filter { $0.wanted == nil } + changes.filter { $0.wanted != nil } : changes
        for change in ordered {
            do throws(SettingsError) {
                try commit(change, staged: staged.removeValue(forKey: change.path))
                applied.append(change)
            } catch {
                failures.append(Failure(client: change.client, account: change.account, error: error))
                finalFiles[change.path] = pendingFiles[change.path]
            }
        }
        changes = applied
        removeTemporaryFiles()
        machine.records.files = finalFiles
        machine.records.directories = removeEmpty(pendingRecords.directories)
    }

    private func commit(_ change: Change, staged: StagedFile?) throws(SettingsError) {
        guard try machine.access.read(change.path, as: change.account) == change.current else {
            throw SettingsError.conflict(at: change.path)
        }
        if let staged { return try staged.commit() }
        let path = change.path
        let wanted = change.wanted
        try machine.access.perform(as: change.account) { root throws(SettingsError) in
            guard let wanted else { return try StagedFile.remove(path, in: root) }
            try StagedFile(wanted, for: path, in: root).commit()
        }
    }

    /// Removes what an interrupted run has left.
    private func removeTemporaryFiles() {
        for (path, record) in machine.records.files {
            _ = try? machine.access.perform(as: record.account) {
                unlink($0.locate(path) + MachineRoot.temporarySuffix)
            }
        }
    }

    /// An empty directory would hide containerd's `_default`.
    /// - Returns: the directories that still have a recorded file.
    private func removeEmpty(_ directories: [String: Account?]) -> [String: Account?] {
        for (directory, account) in directories.sorted(by: { $0.key > $1.key }) {
            _ = try? machine.access.perform(as: account) { rmdir($0.locate(directory)) }
        }
        return directories.filter { directory, _ in finalFiles.keys.contains { $0.hasPrefix(directory + "/") }
        }
    }
}
