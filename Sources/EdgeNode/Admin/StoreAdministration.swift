import Bundles
import HTTPFront
import Holds
import Prefetch
import Replication
import Retention
import StatusReport

/// The result of verifying the whole store.
package struct VerifySummary: Codable, Sendable, Equatable {
    package var objects: Int
    package var bytes: Int64
    /// One line for each corrupt object. These objects are no longer served.
    package var damaged: [String]
    /// False if verification was stopped early.
    package var isComplete: Bool
    /// How many of the corrupt objects belong to hosted content or queued pushes. Nil from an earlier release.
    package var damagedOriginals: Int?
    /// The health of hosted content after the verification. Nil from an earlier release.
    package var hosted: HostedStatus?
    /// False if the node is a cluster member, but no peer could be asked for its replicas.
    package var knowsPeers: Bool?
    /// Nil without a bucket.
    package var bucket: BucketVerification?
}

/// The result of a garbage collection.
package struct CollectSummary: Codable, Sendable, Equatable {
    package var freedBytes: Int64
    package var storeBytes: Int64
    package var objects: Int
    /// Why no garbage was collected in the bucket.
    package var bucketWarning: String?
    /// Nil if no hosted registry has a retention policy.
    package var retention: RetentionReport?
}

/// The arguments of `edgenode retention`.
package struct RetentionRequest: Codable, Sendable {
    package var isDryRun: Bool
    /// A peer to stop waiting for. If it is set, the policies are not applied.
    package var forget: String?
    /// Whether large deletions are confirmed or, with `forget`, the release of that node's holds.
    package var isConfirmed: Bool?
}

/// The arguments of `edgenode undelete`.
package struct UndeleteRequest: Codable, Sendable {
    /// Nil for all deleted content.
    package var name: String?
    package var isDryRun: Bool
}

/// The operator's actions on a store, which is open either in this process or in a running node.
package protocol StoreAdministration: PinStore {
    /// Returns the owners of all pins and of the hosted names in use; nil from release 0.4.0 and earlier.
    func holds() async throws -> [Hold]?
    /// Verifies all content against its digests and removes corrupt objects.
    func verify(_ progress: @escaping @Sendable (WorkProgress) -> Void) async throws -> VerifySummary
    /// Checks only the store's index, and rebuilds it if it is corrupt. Returns the problems found, usually
    /// none.
    func checkIndex() async throws -> [String]
    /// Imports content from a file or directory. Content that was already imported stays if a later step
    /// fails.
    func importing(
        _ request: ImportRequest, _ progress: @escaping @Sendable (WorkProgress) -> Void
    ) async throws -> ImportSummary
    /// Returns what a bundle would contain, or why it cannot be created.
    func planExport(_ request: ExportRequest) async throws -> ExportSummary
    /// Returns the bundle and its length in bytes.
    func export(_ request: ExportRequest) async throws -> (byteCount: Int64, body: any BodyProducer)
    /// Returns the store's inventory, as a file for the `--inventory` option of an export on another node.
    func inventory() async throws -> any BodyProducer
    /// Enforces the age limits and the capacity, and reclaims unused space.
    /// - Parameter purges: whether to delete the content that `undelete` could still restore.
    func collect(purges: Bool) async throws -> CollectSummary
    func undelete(_ request: UndeleteRequest) async throws -> UndeleteReport
    /// Applies the retention policies of the hosted registries.
    func applyRetention(_ request: RetentionRequest) async throws -> RetentionReport
}
