import ArgumentParser
import Backup
import FoundationEssentials
import Glibc
import HostingConfig  // keep
import NodeCluster
import NodeCommands
import NodeConfig
import NodeEnvironment
import NodeRuntime
import Replication
import Selectors
import Support

struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Restore hosted content, or a whole node, from a backup.",
        discussion: """
            Without names, the newest snapshot is merged into the node: lost content returns and corrupt blobs are \
            repaired, but later deletions and pushes stay in effect. An empty data directory also gets the node's \
            keys, cluster membership, sites, rollouts, pins and queued pushes, and conf.d/setup.toml is restored \
            if it is missing.

            A NAME is a repository, a tag, REPOSITORY@DIGEST, a module or MODULE@VERSION. It is pushed again from \
            the newest snapshot that has it, even if it was deleted since. Works with or without a running node. \
            Exits with 1 if some content was not restored, and with 65 if a file of the backup is corrupt.

            EXAMPLES
              edgenode restore /srv/backup/edgenode
              edgenode restore /srv/backup/edgenode site/app:v1 corp.example/lib@v1.2.0
              edgenode restore --dry-run --snapshot 12 s3://backups/office
            """)

    @Argument(
        help: ArgumentHelp("The backup: a directory or s3://BUCKET/PREFIX.", valueName: "location"),
        completion: .directory)
    var path: String
    @Argument(
        help: ArgumentHelp("The images and modules to restore. Default: everything.", valueName: "name"))
    var names: [String] = []
    @Option(help: ArgumentHelp("Use this snapshot instead of the newest.", valueName: "number"))
    var snapshot: Int?
    @Flag(help: "List the snapshots.")
    var list = false
    @Flag(help: "List the content and verify its files in the backup, without changing the node.")
    var dryRun = false
    @Flag(
        help:
            "Replace this node's keys and cluster membership by those in the backup. The node must be stopped."
    )
    var replaceIdentity = false
    @Flag(help: "Do not restore the keys and cluster membership, even into an empty data directory.")
    var noIdentity = false
    @Flag(help: "Restore the queued pushes even if the identity is not restored. The node must be stopped.")
    var queuedPushes = false
    @Flag(help: "Merge a snapshot that is older than 90 days, although that may undo deletions.")
    var allowOld = false
    @OptionGroup var options: ConfigurationOptions

    func validate() throws {
        if replaceIdentity, noIdentity {
            throw ValidationError("--replace-identity and --no-identity exclude each other")
        }
        if !names.isEmpty, replaceIdentity || queuedPushes || list {
            throw ValidationError(
                "--replace-identity, --queued-pushes and --list cannot be combined with names")
        }
    }

    func run() async throws {
        try await BackupLocation.open(
            path, forWriting: false, configuration: { try options.load().configuration }, run(from:))
    }

    private func run(from repository: BackupRepository) async throws {
        let numbers = if let snapshot { [snapshot] } else { try await repository.snapshotNumbers() }
        guard let newest = numbers.last else {
            throw CommandFailure(.noInput, "\(path) contains no snapshot: no backup has finished there")
        }
        if list { return try await showSnapshots(numbers, of: repository) }
        if names.isEmpty {
            let chosen = try await suggestingOthers { try await repository.snapshot(newest) }
            if dryRun { return try await show(chosen, of: repository) }
            return try await restore(chosen, from: repository)
        }
        // A dry run needs no configuration.
        let parser = try? PinPattern(options.load().configuration)
        let selections = try await suggestingOthers {
            try await RestoreSelection.find(
                names.map { parser?.withoutHost($0) ?? $0 }, in: numbers, of: repository)
        }
        guard !dryRun else {
            for selection in selections {
                Terminal.show("snapshot \(selection.snapshot)")
                for (name, target) in selection.names { Terminal.show("\(name) \(target)") }
            }
            return try Self.fail(ifCorrupt: try await repository.corruptFiles(of: selections))
        }
        let line = ProgressLine()
        let summary = try await StoreAccess.withBackupNode(try options.load().configuration) { node in
            var run = RestoreRun(from: repository, to: node) { line.show("restoring: \($0) of \($1) blobs") }
            for selection in selections { try await run.push(selection) }
            return run.summary
        }
        line.end()
        for name in summary.report.pushed { Terminal.show("pushed \(name)") }
        let used = selections.map { "\($0.snapshot)" }.joined(separator: " and ")
        try finish(
            summary, "restored \(pluralize(summary.report.pushed.count, "name")) from snapshot \(used)")
    }

    private func restore(_ snapshot: Snapshot, from repository: BackupRepository) async throws {
        let restore = NodeRestore(
            snapshot: snapshot, repository: repository, location: path, configurationFile: options.config,
            replaceIdentity: replaceIdentity, noIdentity: noIdentity)
        try await Features.backupContributor?.restoreConfiguration(restore)
        let (configuration, file) = try options.load()
        let target = NodeFiles(folder: DataDirectory(configuration.node.dataDirectory))
        let (line, queued) = (ProgressLine(), snapshot.index.queuedPushes)
        var notes: [String] = []
        var identity: [String: [UInt8]]?
        if configuration.bucket.location != nil, snapshot.files[NodeFiles.key] != nil,
            replaceIdentity || !noIdentity && access(target.folder.key, F_OK) != 0
        {
            identity = try await repository.files(of: snapshot)
        }
        let summary = try await StoreAccess.withBackupNode(
            configuration, isForRestore: true, restoring: identity
        ) { node in
            // A killed node leaves its run file behind, so only an answer proves that a node is running.
            _ = try await node.missing(among: [])
            let isRunning = node is NodeClient
            guard !isRunning || !replaceIdentity && !queuedPushes else {
                throw CommandFailure(
                    .unavailable, "a running node is using \(target.folder.path): stop it first")
            }
            let (key, savedKey) = (
                try target.read(NodeFiles.key).map { Digest(of: $0) }, snapshot.files[NodeFiles.key]
            )
            let installsIdentity =
                savedKey != nil && (replaceIdentity || key == nil && !noIdentity && !isRunning)
            let restoresQueue = installsIdentity || queuedPushes
            let files = restoresQueue ? try await repository.files(of: snapshot) : [:]
            var local = snapshot.contents.local
            notes = []
            if !installsIdentity, key != savedKey {
                local.pins = []
                notes.append(
                    "the keys, cluster membership and pins in the backup belong to another node and were not restored; "
                        + "to become that node, stop this one and pass --replace-identity")
            }
            if !restoresQueue, !queued.isEmpty {
                local.queue = []
                notes.append(
                    "skipped \(pluralize(queued.count, "queued push", "queued pushes")) that may have been delivered "
                        + "since; to deliver them again, stop the node and pass --queued-pushes")
            } else {
                notes += queued.map { "queued again: \($0)" }
            }
            let hasPeers =
                installsIdentity
                ? files[NodeFiles.membership] != nil : ClusterDirectory(target.folder).isJoined
            var run = RestoreRun(from: repository, to: node) { line.show("restoring: \($0) of \($1) blobs") }
            try await run.merge(snapshot, local: local) { hasRecords in
                if hasRecords || hasPeers { try checkAge(of: snapshot) }
                if restoresQueue { try target.addLogins(from: files) }
            }
            let state = NodeRestore.Target(
                folder: target.folder, isRunning: isRunning, installsIdentity: installsIdentity,
                hasKey: installsIdentity || key == savedKey)
            notes += try await Features.backupContributor?.restoreState(restore, to: state) ?? []
            if installsIdentity {
                let previous = try target.installIdentity(from: files)
                // A directory without a key has only the backup's content.
                if key == nil { try StoreOwnerRecord.reset(in: target.folder) }
                notes.append(
                    "restored the node's identity" + (previous.map { "; the previous one is in \($0)" } ?? "")
                )
                if file == ConfigurationFile.systemWide, access("/run/systemd/system", F_OK) == 0 {
                    notes.append("start the node with: sudo systemctl enable --now edgenode")
                }
            }
            return run.summary
        }
        line.end()
        for note in notes { Terminal.printError("note: \(note)") }
        if !summary.superseded.isEmpty {
            Terminal.printError(
                "note: deleted or changed after the snapshot, and restored only by name: "
                    + abridged(summary.superseded, to: 20))
        }
        try finish(
            summary,
            "restored snapshot \(snapshot.number) of \(isoTime(snapshot.time)): "
                + "\(pluralize(summary.added, "name")) added, \(summary.present) already present")
    }

    private func checkAge(of snapshot: Snapshot) throws {
        let lifetime = ReplicatedContent.tombstoneLifetime.components.seconds
        guard !allowOld, snapshot.time < Int64(Date.now.timeIntervalSince1970) - lifetime else { return }
        throw CommandFailure(
            .badData,
            "snapshot \(snapshot.number) is older than \(lifetime / 86_400) days, after which nodes forget deletions, "
                + "so it may bring back deleted images; restore by name, or pass --allow-old")
    }

    private func finish(_ summary: RestoreRun.Summary, _ result: String) throws {
        for note in summary.report.notes { Terminal.printError("note: \(note)") }
        for reason in summary.report.refused { Terminal.printError("not restored: \(reason)") }
        Terminal.show(
            "\(result); copied \(pluralize(summary.copiedBlobs, "blob")), \(ByteSize.rounded(summary.copiedBytes))"
        )
        try Self.fail(ifCorrupt: summary.corruptFiles)
        guard summary.report.refused.isEmpty else {
            throw CommandFailure(
                .incomplete, "\(pluralize(summary.report.refused.count, "name")) not restored")
        }
    }

    private func suggestingOthers<Value>(_ body: () async throws -> Value) async throws -> Value {
        do { return try await body() } catch let failure as CommandFailure where failure.status == .badData {
            throw CommandFailure(.badData, "\(failure); choose another snapshot with --list and --snapshot")
        }
    }

    // MARK: listing

    private func showSnapshots(_ numbers: [Int], of repository: BackupRepository) async throws {
        var corrupt: [String] = []
        for number in numbers {
            do {
                let snapshot = try await repository.snapshot(number)
                let incomplete = snapshot.incompleteNames.count
                Terminal.show(
                    "\(number)  \(isoTime(snapshot.time))  \(pluralize(snapshot.index.names.count, "name")), "
                        + ByteSize.rounded(snapshot.byteCount)
                        + (incomplete > 0 ? ", \(incomplete) incomplete" : ""))
            } catch let failure as CommandFailure where failure.status == .badData {
                corrupt.append(failure.message)
            }
        }
        try Self.fail(ifCorrupt: corrupt)
    }

    private func show(_ snapshot: Snapshot, of repository: BackupRepository) async throws {
        let (index, incomplete) = (snapshot.index, snapshot.incompleteNames)
        Terminal.show("snapshot \(snapshot.number) of \(isoTime(snapshot.time))")
        for key in index.names { Terminal.show("\(key) \(index.target(of: key) ?? "")") }
        for name in index.queuedPushes { Terminal.show("queued push: \(name)") }
        for pin in snapshot.contents.local.pins { Terminal.show("pin: \(pin)") }
        for name in snapshot.files.keys.sorted() { Terminal.show("file: \(name)") }
        Terminal.show(pluralize(snapshot.contents.local.checksums.count, "pinned checksum"))
        for name in incomplete { Terminal.printError("incomplete: \(name)") }
        try Self.fail(ifCorrupt: try await repository.corruptFiles(of: snapshot))
        guard incomplete.isEmpty else {
            throw CommandFailure(.incomplete, "the snapshot lacks \(pluralize(incomplete.count, "name"))")
        }
    }

    private static func fail(ifCorrupt files: [String]) throws {
        guard files.isEmpty else { throw CommandFailure(.badData, files.joined(separator: "\n")) }
    }

}
