import Glibc
import Support

/// The difference between a plan and the machine's files, and the procedure that applies it. All methods block.
struct FileChanges {
    /// A file that stays as it is, with its record.
    struct Failure {
        let client: MachineClient
        let account: Account?
        let error: SettingsError
    }

    /// The files that are not as planned.
    private(set) var changes: [FileComparison] = []
    private(set) var failures: [Failure]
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
        let recorded = machine.records.files.filter { $0.value.account == nil }
        let system = FileComparison.all(of: plan, recorded: recorded, on: machine)
        failures = system.failures.map { Failure(client: $0.client, account: nil, error: $0.error) }
        failures += plan.userFailures
        for file in system.files + plan.userFiles {
            finalFiles[file.path] = file.record
            guard let change = file.change else { continue }
            pendingFiles[file.path] = change.record
            for directory in change.missingDirectories {
                newDirectories.updateValue(file.account, forKey: directory)
            }
            changes.append(file)
        }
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
            for file in changes where file.account == nil && !isRestoring {
                staged[file.path] = try file.change?.wanted.map {
                    try StagedFile(Array($0), for: file.path, in: root, isSecret: file.isSecret)
                }
            }
            try prepare()
        } catch {
            staged = [:]
            let directories = newDirectories.filter { $0.value == nil }.map(\.key)
            _ = FileWriting(directories: directories).perform(in: root, staged: [:])
            throw error
        }
        // The users' settings come last, because they rely on those of the proxy.
        note(writing(for: nil, pendingRecords).perform(in: root, staged: staged), for: nil)
        let jobs = machine.accounts.filter(hasWork).map {
            (account: $0, job: writing(for: $0, pendingRecords))
        }
        for ((account, job), result) in zip(jobs, machine.users.run(jobs)) {
            switch result {
            case .success(let errors): note(errors.mapValues(\.printable), for: account)
            case .failure(let error):
                note(Dictionary(job.files.map { ($0.path, error) }) { first, _ in first }, for: account)
            }
        }
        machine.records.files = finalFiles
        machine.records.directories = pendingRecords.directories.filter { directory, _ in
            finalFiles.keys.contains { $0.hasPrefix(directory + "/") }
        }
    }

    /// A record changes without its file after an interrupted run, which may have left something to clear up.
    private func hasWork(for account: Account) -> Bool {
        changes.contains { $0.account == account }
            || machine.records.files.contains {
                $0.value.account?.home == account.home && finalFiles[$0.key] != $0.value
            }
    }

    private func writing(for account: Account?, _ records: SetupRecords) -> FileWriting {
        var files = changes.filter { $0.account == account }.map {
            FileWriting.File(path: $0.path, current: $0.change?.current, wanted: $0.change?.wanted)
        }
        // Removals make room for the files that are restored.
        if machine.task == .restore {
            files = files.filter { $0.wanted == nil } + files.filter { $0.wanted != nil }
        }
        return FileWriting(
            files: files,
            recordedPaths: records.files.filter { $0.value.account?.home == account?.home }.map(\.key),
            directories: records.directories.filter { $0.value?.home == account?.home }.map(\.key))
    }

    private mutating func note(_ errors: [String: SettingsError], for account: Account?) {
        for file in changes where file.account == account {
            guard let error = errors[file.path] else { continue }
            failures.append(Failure(client: file.client, account: account, error: error))
            finalFiles[file.path] = pendingFiles[file.path]
        }
        changes.removeAll { $0.account == account && errors[$0.path] != nil }
    }
}
