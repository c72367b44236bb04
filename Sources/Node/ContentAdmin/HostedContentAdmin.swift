import ChunkStore
import FoundationEssentials
import GoModule
import Holds
import OCI
import Problems
import RegistryCore
import StatusReport
import Support

/// What the store's commands do for content that has no upstream. Without it, they act on cached content alone.
package protocol HostedContentAdmin: Sendable {
    // MARK: pin, unpin and pins

    /// The operators' pins of hosted content, from all nodes.
    var pins: Set<String> { get }
    /// Returns the holds of all nodes and sites whose pins `isWanted` accepts.
    func holds(where isWanted: (String) -> Bool) -> [Hold]
    func pin(_ pattern: String) async throws
    /// Returns whether there was such a pin.
    func unpin(_ pattern: String) async throws -> Bool

    // MARK: why and rm

    /// Resolves the literal name of a stored repository, tag or manifest, even if its registry is not configured.
    func target(named text: String) -> ContentTarget?
    /// Returns nil if no deletion of the target is on record.
    func deletionTime(of target: ContentTarget) -> Date?

    /// Whether the target is in a hosted registry, or was pushed to one that is no longer configured.
    func hostsImage(_ target: ContentTarget) -> Bool
    /// Deletes a hosted tag, manifest or repository on all nodes, unless the report has pins.
    /// - Returns: nil if the target does not exist.
    /// - Throws: `RemovalRefusal` if the content is protected.
    func deleteImage(_ target: ContentTarget, isDryRun: Bool, by user: String?) async throws -> RemovalReport?

    /// Whether this node knows the module version as published.
    func isPublished(_ module: ModuleIdentity) -> Bool
    /// Returns the target's published module versions, including those that are stored only on peers.
    func publishedVersions(of target: ContentTarget) async -> [String]
    /// Returns the pins of all nodes that match a published version.
    func pins(ofPublished version: String) async throws -> [String]
    /// Deletes a published version on all nodes.
    /// - Throws: `RemovalRefusal` if the version is protected.
    func deletePublished(_ version: String, by user: String?) async throws

    /// Returns the pushes that the repository's upstream does not have yet, oldest first.
    func queuedPushes(to repository: Repository) async throws -> [PendingPush]
    /// Removes pushes of one repository from the queue.
    func cancel(_ pushes: [PendingPush]) async throws

    // MARK: verify and gc

    /// Runs before the store is verified. Returns the names of the queued pushes that need each blob.
    func prepareVerification() async -> [Digest: [ReferenceName]]
    /// Runs after the store is verified. Returns nil if no bucket was verified.
    func verifyBucket(isStoreVerified: Bool, _ progress: (WorkProgress) -> Void) async -> BucketVerification?
    /// Describes what a corrupt original has cost. Empty if that content has been deleted since.
    func events(ofCorrupt digest: Digest, reason: String, names: [ReferenceName]) async -> [Problem]
    /// Returns the health of the content, and whether the replicas of peers could be counted.
    func healthAfterVerification() async throws -> (status: HostedStatus, knowsPeers: Bool)

    /// Applies the retention policies, and deletes the blobs that nothing needs. Returns nil without a policy.
    /// - Parameter purges: whether to delete the content that `undelete` could still restore.
    func collect(purges: Bool) async throws -> RetentionReport?
    /// Why no garbage is collected in the bucket.
    var bucketWarning: String? { get }
}

/// The reason why hosted content may not be deleted. Nothing has changed.
package struct RemovalRefusal: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
