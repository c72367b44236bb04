import HTTPFront
import Holds
import Prefetch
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

/// The operator's actions on a store, which is open either in this process or in a running node.
package protocol StoreAdministration: PinStore {
    /// Returns the owners of all pins and of the hosted names in use; nil from release 0.4.0 and earlier.
    func holds() async throws -> [Hold]?
    /// Verifies all content against its digests and removes corrupt objects.
    func verify(_ progress: @escaping @Sendable (WorkProgress) -> Void) async throws -> VerifySummary
    /// Checks only the store's index, and rebuilds it if it is corrupt. Returns the problems found, usually
    /// none.
    func checkIndex() async throws -> [String]
    /// Enforces the age limits and the capacity, and reclaims unused space.
    /// - Parameter purges: whether to delete the content that `undelete` could still restore.
    func collect(purges: Bool) async throws -> CollectSummary
}
