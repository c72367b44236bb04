import Backup
import NodeEnvironment
import NodeRuntime

/// A feature whose files a backup includes. The fleet adds those of a head office.
package protocol BackupContributor {
    /// Returns the configuration files to save, by their names in a snapshot, and the paths of those that are left out.
    /// - Parameter file: the main configuration file, if there is one.
    static func configurationFiles(beside file: String?) throws -> (
        saved: [String: [UInt8]], excluded: [String]
    )
    /// Returns the files of the data directory to save, by their names in a snapshot.
    static func stateFiles(in folder: DataDirectory) throws -> [String: [UInt8]]

    /// The first step of a restore, before the configuration is loaded.
    static func restoreConfiguration(_ restore: NodeRestore) async throws
    /// Runs after the content is restored, and before the identity is. Returns notes for the user.
    static func restoreState(_ restore: NodeRestore, to target: NodeRestore.Target) async throws -> [String]
}

/// The restore of a whole snapshot.
package struct NodeRestore {
    package struct Target {
        package let folder: DataDirectory
        package let isRunning: Bool
        package let installsIdentity: Bool
        /// Whether the node has the snapshot's key, or is about to get it.
        package let hasKey: Bool
    }

    package let snapshot: Snapshot
    package let repository: BackupRepository
    /// The backup's location, as the user has given it.
    package let location: String
    /// The value of `--config`.
    package let configurationFile: String?
    package let replaceIdentity: Bool
    package let noIdentity: Bool
}

extension Features {
    static var backupContributor: (any BackupContributor.Type)? {
        all.compactMap { $0 as? any BackupContributor.Type }.first
    }
}
