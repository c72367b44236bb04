import BucketStore
import Logging
import NodeConfig
import ObjectStorage

/// Checks that the bucket can be listed, written and read with the node's settings.
enum BucketChecks {
    private static let subject = "bucket"

    static func findings(_ configuration: NodeConfiguration) async -> [Finding] {
        do {
            let logger = Logger(label: "doctor") { _ in SwiftLogNoOpLogHandler() }
            guard
                let connection = try BucketConnection(
                    configuration.bucket.location, configuration, logger: logger)
            else { return [] }
            defer { withExtendedLifetime(connection) {} }
            let bucket = connection.store.bucket
            try await connection.store.open()
            let (lock, _) = try await BucketLock.acquire(
                "doctor", in: BucketStore.log, of: bucket, for: .seconds(12), waiting: .seconds(20))
            // This checks presigned requests, which the locks rely on.
            try await lock.renewed(for: .seconds(5)).release()
            return [.good(subject, "\(bucket.location) can be listed, read and written")]
                + (bucket.clockWarning.map {
                    [.warning(subject, $0, "set the clock; until then, requests use the server's time")]
                } ?? [])
        } catch {
            return [.bad(subject, "\(error)")]
        }
    }
}
