import HTTPFront
import Support

/// The store that is backed up or restored. It is open in this process or in a running node.
///
/// Only the command opens the backup, because a node that runs as a service cannot see most of the file
/// system. All bytes pass through these calls.
package protocol BackupNode: Sendable {
    /// Returns the current contents, after reading the logs of the reachable peers. Their blobs stay in the store until
    /// the lease ends.
    func contents() async throws -> (contents: NodeContents, lease: any BlobLease)
    /// Keeps blobs in the store until the lease ends, whether they are stored already or not yet.
    func reserve(_ digests: [Digest]) async throws -> any BlobLease
    /// Returns a blob's bytes, which the caller must verify. A blob that only peers have is fetched first; one that only the
    /// node's bucket has is streamed.
    /// - Throws: `CommandFailure` with the status `incomplete` if the blob is unavailable.
    func read(_ digest: Digest) async throws -> any BodyProducer
    /// Verifies blobs, and returns those that are corrupt or not stored.
    func missing(among digests: [Digest]) async throws -> [Digest]
    /// Stores a reserved blob without a name.
    /// - Throws: `CommandFailure` with the status `badData` if the bytes do not match the digest.
    func write(_ digest: Digest, from file: FileSlice) async throws
    /// Merges the records into the log, and adds the local state.
    func merge(_ contents: NodeContents) async throws -> RestoreReport
    /// Pushes the values of the records. Images keep their push times.
    func push(_ contents: NodeContents) async throws -> RestoreReport
}

/// Protects blobs until it is released or its process ends.
package protocol BlobLease: Sendable {
    func release()
}

/// A node's answer to a restore.
package struct RestoreReport: Codable, Sendable {
    /// The names that were pushed.
    package var pushed: [String] = []
    /// The reason for each name that was not restored.
    package var refused: [String] = []
    package var notes: [String] = []
}
