import BucketStore
import Glibc
import HostingConfig  // keep
import Logging
import NodeConfig
import NodeEnvironment
import ObjectStorage
import Problems
import StatusModel

/// Checks that the bucket can be listed, written and read with the node's settings, and that it keeps its objects.
enum BucketChecks {
    private static let subject = "bucket"

    static func findings(_ configuration: NodeConfiguration, version: String) async -> [Finding] {
        do {
            let logger = Logger(label: "doctor") { _ in SwiftLogNoOpLogHandler() }
            guard
                let connection = try BucketConnection(
                    configuration.bucket.location, configuration, logger: logger, version: version)
            else { return [] }
            defer { withExtendedLifetime(connection) {} }
            let bucket = connection.store.bucket
            _ = try await connection.store.checkLayout()
            let (lock, listing) = try await BucketLock.acquire(
                "doctor", in: BucketStore.log, of: bucket, for: .seconds(12), waiting: .seconds(20))
            // This checks presigned requests, which the locks rely on.
            try await lock.renewed(for: .seconds(5)).release()
            let hostsContent = !configuration.registry.hosted.isEmpty || !configuration.go.hosted.isEmpty
            let hosting =
                hostsContent
                ? await log(listing, of: bucket, configuration) + lifecycle(of: connection.store) : []
            return [.good(subject, "\(bucket.location) can be listed, read and written")] + hosting
                + (bucket.clockWarning.map {
                    [.warning(subject, $0, "set the clock; until then, requests use the server's time")]
                } ?? [])
        } catch {
            return [.bad(subject, "\(error)")]
        }
    }

    private static func log(_ listing: [Bucket.Entry], of bucket: Bucket, _ configuration: NodeConfiguration)
        -> [Finding]
    {
        var findings: [Finding] = []
        let (folder, owners) = (
            DataDirectory(configuration.node.dataDirectory), BucketOwners.names(in: listing)
        )
        let identity =
            access(folder.key, F_OK) == 0 ? try? BucketIdentity.load(configuration, from: folder) : nil
        if !owners.isEmpty, identity?.isAmong(owners) != true {
            findings.append(
                .warning(
                    subject, "\(bucket.location) belongs to another node or cluster",
                    "to push and delete there, run: edgenode bucket attach"))
        }
        if listing.contains(where: { $0.key == BucketStore.incomplete }) {
            findings.append(Finding(subject, Problem(.bucketObjectsExpired, subject: "\(bucket.location)")))
        }
        if let key = BucketLog.missingSegments(in: listing).first {
            findings.append(
                .bad(
                    subject, "\(bucket.location)/\(key) is missing, and only its copy is left",
                    "run on an owner: edgenode verify"))
        }
        return findings
    }

    private static func lifecycle(of store: BucketStore) async -> [Finding] {
        do {
            if let problem = try await store.lifecycleProblem() {
                return [Finding(subject, problem)]
            }
            guard try await store.bucket.isVersioned() else { return [] }
            let rules = try await store.bucket.lifecycleRules(for: [BucketStore.log])
            if rules.contains(where: \.expiresOldVersions), rules.contains(where: \.expiresDeleteMarkers) {
                return []
            }
            return [
                .warning(
                    subject,
                    "the bucket is versioned, so each write leaves a delete marker that slows down listings",
                    "add a lifecycle rule with NoncurrentVersionExpiration and ExpiredObjectDeleteMarker")
            ]
        } catch {
            return [
                .warning(
                    subject, "the lifecycle rules were not checked: \(error)",
                    "allow s3:GetLifecycleConfiguration and s3:GetBucketVersioning, or make sure that no rule expires the node's objects"
                )
            ]
        }
    }
}
