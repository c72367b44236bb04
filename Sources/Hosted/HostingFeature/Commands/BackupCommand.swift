import ArgumentParser
import Backup
import FoundationEssentials
import Glibc
import NodeCluster
import NodeCommands
import NodeConfig
import NodeEnvironment
import NodeRuntime
import Support

struct BackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        abstract: "Back up hosted content, keys and pins to a directory or a bucket.",
        discussion: """
            Adds a consistent snapshot of everything that no upstream can provide again: hosted images and \
            modules, queued pushes, rollouts, pins, pinned checksums, and the node's keys and cluster membership. Cached \
            content is not included, and of the configuration only conf.d/setup.toml. \
            Only new or damaged blobs are copied. Works with or \
            without a running node. Exits with 1 if some content could not be saved. The backup contains the \
            node's keys unencrypted.

            EXAMPLES
              edgenode backup --keep 14 /srv/backup/edgenode
              edgenode backup --keep 14 s3://backups/office
            """)

    @Argument(
        help: ArgumentHelp(
            "A directory, which is created if it is missing, or s3://BUCKET/PREFIX.", valueName: "location"),
        completion: .directory)
    var path: String
    @Option(
        help: ArgumentHelp(
            "After a complete backup, keep only this many of the newest snapshots.", valueName: "count"))
    var keep: Int?
    @Flag(
        help: "In a bucket, download and verify the blobs of earlier backups. A directory is always verified."
    )
    var verify = false
    @OptionGroup var options: ConfigurationOptions

    func validate() throws {
        guard keep ?? 1 >= 1 else { throw ValidationError("--keep must be at least 1") }
    }

    func run() async throws {
        let (configuration, file) = try options.load()
        try configuration.checkEnrollment()
        let (setup, excluded) = try Features.backupContributor?.configurationFiles(beside: file) ?? ([:], [])
        let files = NodeFiles(folder: DataDirectory(configuration.node.dataDirectory))
        // Snapshots of an empty store must not displace real ones.
        if access(files.folder.store, F_OK) != 0, errno == ENOENT {
            throw CommandFailure(
                .noInput, "there is no store in \(files.folder.path); check --config and node.data_dir")
        }
        if !needsCallerAccess { try files.folder.becomeOwner() }
        let loaded = { @Sendable in configuration }
        try await BackupLocation.open(path, forWriting: true, configuration: loaded) {
            if isPath(path, inside: files.folder.path) {
                Terminal.printError(
                    "warning: \(path) is inside the data directory, so it is lost with that directory or when the package is purged; copy it to another disk"
                )
            }
            if !excluded.isEmpty {
                Terminal.printError(
                    "note: back up these configuration files separately, with the secret files that they refer to: "
                        + excluded.joined(separator: ", "))
            }
            try await backUp(configuration, files, setup: setup, to: $0)
        }
    }

    private func backUp(
        _ configuration: NodeConfiguration, _ files: NodeFiles, setup: [String: [UInt8]],
        to repository: BackupRepository
    ) async throws {
        let line = ProgressLine()
        let summary = try await StoreAccess.withBackupNode(configuration) { node in
            try await checkOwner(of: repository, key: try files.readOrRecover(NodeFiles.key))
            var run = BackupRun(of: node, to: repository) { line.show("backing up: \($0) of \($1) blobs") }
            return try await run.run(
                at: Int64(Date.now.timeIntervalSince1970), verifiesAll: verify
            ) {
                var saved = try Features.backupContributor?.stateFiles(in: files.folder) ?? [:]
                saved.merge(try files.readAll()) { $1 }
                saved.merge(setup) { $1 }
                return saved
            }
        }
        line.end()
        for reason in summary.incomplete { Terminal.printError("not saved: \(reason)") }
        Terminal.show(
            "saved snapshot \(summary.snapshot): \(pluralize(summary.names, "name")), "
                + "\(pluralize(summary.queuedPushes, "queued push", "queued pushes")); "
                + "copied \(summary.copiedBlobs) of \(pluralize(summary.blobs, "blob")), "
                + ByteSize.rounded(summary.copiedBytes))
        guard summary.incomplete.isEmpty else {
            throw CommandFailure(
                .incomplete,
                "the snapshot lacks \(pluralize(summary.incomplete.count, "name")), and no snapshot was deleted; "
                    + "start the nodes that store the content, push it again or delete it, then repeat the backup"
            )
        }
        guard let keep else { return }
        let pruned: (snapshots: Int, bytes: Int64)
        do { pruned = try await repository.prune(keeping: keep) } catch let failure as CommandFailure {
            throw CommandFailure(failure.status, "the snapshot was saved, but --keep failed: \(failure)")
        }
        Terminal.show("deleted \(pluralize(pruned.snapshots, "snapshot")), \(ByteSize.rounded(pruned.bytes))")
    }

    /// Keeps another node, such as a reinstalled and still empty one, from displacing the snapshots.
    private func checkOwner(of repository: BackupRepository, key: [UInt8]?) async throws {
        var last: Snapshot?
        for number in try await repository.snapshotNumbers().reversed() where last == nil {
            last = try await repository.intactSnapshot(number)
        }
        guard let saved = last?.files[NodeFiles.key], saved != key.map({ Digest(of: $0) }) else { return }
        throw CommandFailure(
            .cannotCreate,
            "\(path) contains the backups of a node with another key; specify another location, "
                + "or become that node with edgenode restore --replace-identity")
    }
}
