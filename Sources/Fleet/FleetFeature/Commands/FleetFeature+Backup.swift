import Backup
import FleetHeadOffice
import Hosting
import HostingFeature
import NodeCluster
import NodeCommands
import NodeConfig
import NodeEnvironment
import Support

/// The head office's share of a backup: its setup file, its sites and its rollouts.
extension FleetFeature: BackupContributor {
    package static func configurationFiles(beside file: String?) throws -> (
        saved: [String: [UInt8]], excluded: [String]
    ) {
        let setup = try (try? SetupFile(beside: file))?.read()
        return (
            setup.map { [SetupFile.backupName: $0] } ?? [:],
            file.map { SetupFile.otherFiles(beside: $0) } ?? []
        )
    }

    package static func stateFiles(in folder: DataDirectory) throws -> [String: [UInt8]] {
        try RolloutBackup(dataDirectory: folder.path).read()
    }

    package static func restoreState(_ restore: NodeRestore, to target: NodeRestore.Target) async throws
        -> [String]
    {
        let snapshot = restore.snapshot
        var notes: [String] = []
        if RolloutBackup.isAmong(snapshot.files.keys) {
            notes = try await restoreFleet(
                from: try await restore.repository.files(of: snapshot), to: target.folder,
                hasKey: target.hasKey, isRunning: target.isRunning)
        }
        guard isOfHeadOffice(snapshot), !target.isRunning, target.hasKey else { return notes }
        // A pod with headOffice.restoreFrom repeats the restore at every start, which must not reopen recovery.
        guard target.installsIdentity || !notes.isEmpty else {
            return [
                "the node already has the snapshot's sites and rollouts; if it has lost later ones, start it "
                    + "and run edgenode fleet recover"
            ]
        }
        return try notes
            + InventoryBackup(dataDirectory: target.folder.path).markRestored(snapshotTime: snapshot.time)
    }

    /// A head office that has no site or rollout yet is recognized by its setup file, or by the key of its CA.
    private static func isOfHeadOffice(_ snapshot: Snapshot) -> Bool {
        let files = snapshot.files
        return RolloutBackup.isAmong(files.keys) || files[SetupFile.backupName] != nil
            || files["tls/ca.key"] != nil && files["site/enrollment.json"] == nil
    }

    /// Restores conf.d/setup.toml with the identity, or on the same node if it has lost its hosted registries. Otherwise
    /// the file may have been removed to revoke its tokens.
    package static func restoreConfiguration(_ restore: NodeRestore) async throws {
        let snapshot = restore.snapshot
        guard let digest = snapshot.files[SetupFile.backupName] else { return }
        let (parsed, file) = try ConfigurationFile.load(restore.configurationFile)
        let data = DataDirectory(parsed.configuration.node.dataDirectory)
        let key = try NodeFiles(folder: data).read(NodeFiles.key).map { Digest(of: $0) }
        let getsIdentity = (restore.replaceIdentity || key == nil) && !data.isInUse
        let hasLostTables =
            key == snapshot.files[NodeFiles.key] && parsed.configuration.registry.hosted.isEmpty
        do {
            let setup = try SetupFile(beside: file)
            if let current = try setup.read() {
                if Digest(of: current) == digest { return }
                throw CommandFailure(.cannotCreate, "\(setup.path) differs, and is kept")
            }
            guard !restore.noIdentity, getsIdentity || hasLostTables else {
                throw CommandFailure(.usage, "it is restored with the node's identity")
            }
            try setup.create(try await restore.repository.files(of: snapshot)[SetupFile.backupName] ?? [])
            Terminal.printError("note: restored \(setup.path)" + (data.isInUse ? "; restart the node" : ""))
        } catch let failure as CommandFailure {
            let blob = "\(digest)".replacing(":", with: "/")
            Terminal.printError(
                "warning: \(SetupFile.backupName) was not restored: \(failure)\nthe saved file is \(restore.location)/blobs/\(blob)"
            )
        }
    }

    /// Returns a note for each part that the data directory lacked.
    private static func restoreFleet(
        from files: [String: [UInt8]], to folder: DataDirectory, hasKey: Bool, isRunning: Bool
    ) async throws -> [String] {
        let backup = RolloutBackup(dataDirectory: folder.path)
        let lists = try backup.missingLists(in: files)
        let obstacle: String? =
            !hasKey
            ? "it belongs to the key in the backup" : isRunning ? "stop the node and repeat the command" : nil
        if obstacle == nil { try await backup.install(lists, from: files) }
        let notes = try InventoryBackup(dataDirectory: folder.path).restore(from: files, obstacle: obstacle)
        if obstacle == nil {
            try await UnreportedSites(storeDirectory: folder.store).expect(try backup.reportingNodes())
        }
        return notes
            + lists.map(\.rollout).filter { !$0.removed }.map { rollout in
                obstacle.map { "rollout \(rollout.name) was not restored: \($0)" }
                    ?? "restored revision \(rollout.revision) of rollout \(rollout.name)"
            }
    }
}
