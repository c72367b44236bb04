import Backup
import BucketStore
import HostingConfig  // keep
import Logging
import NodeConfig
import NodeEnvironment
import NodeLogging
import NodeRuntime
import ObjectStorage
import Support

/// The argument of `edgenode backup` and `edgenode restore`: a directory or a bucket's URL.
enum BackupLocation {
    /// Runs `body` with the backup.
    /// - Parameter configuration: is called only for a bucket.
    static func open(
        _ text: String, forWriting: Bool, configuration: () throws -> NodeConfiguration,
        _ body: (BackupRepository) async throws -> Void
    ) async throws {
        guard text.hasPrefix(BucketLocation.scheme) else {
            let storage = try DirectoryStorage(text, forWriting: forWriting)
            defer { withExtendedLifetime(storage) {} }
            return try await body(BackupRepository(storage))
        }
        let configuration = try configuration()
        let logger = LogOutput(LogSettings(format: .human, level: .warning), environment: [:]).logger(
            "backup")
        guard
            let connection = try BucketConnection(
                BucketLocation(text), configuration, logger: logger, version: Version.text)
        else {
            throw CommandFailure(.usage, "\(text) is not a valid URL: \(BucketLocation.syntax)")
        }
        defer { withExtendedLifetime(connection) {} }
        let bucket = connection.store.bucket
        if forWriting, let own = configuration.bucket.location { try check(bucket.location, isOutside: own) }
        let storage = try await BucketStorage(bucket, forWriting: forWriting)
        do { try await body(BackupRepository(storage)) } catch {
            await storage.close()
            throw error
        }
        await storage.close()
    }

    /// The node's garbage collection would delete a backup among its own objects.
    private static func check(_ backup: BucketLocation, isOutside own: BucketLocation) throws {
        let used = BucketStore.directories
        guard backup == own || used.contains(where: { "\(backup)/".hasPrefix("\(own)/\($0)") }) else {
            return
        }
        throw CommandFailure(
            .cannotCreate, "\(backup) is used by bucket.url; specify another prefix for the backup")
    }
}
