import ObjectStorage

/// The name under which a node owns a bucket: that of its cluster, or outside a cluster that of its key.
package struct BucketIdentity: Sendable {
    package let name: String
    /// The names whose ownership passes to `name`, such as the node's own after it has joined a cluster.
    package var formerNames: [String]

    package init(_ name: String, formerNames: [String] = []) {
        (self.name, self.formerNames) = (name, formerNames)
    }

    package func isAmong(_ owners: Set<String>) -> Bool { !owners.isDisjoint(with: [name] + formerNames) }
}

/// The nodes and clusters that may change a bucket (docs/hosting/hosting.md#share-a-bucket).
///
/// They are empty objects beside the log, so the listing that precedes each write also shows whether it is allowed.
package struct BucketOwners: Sendable {
    private static let prefix = BucketStore.log + "owner-"
    /// The key of the empty object which says that nodes of 0.3.0 used the bucket, and become owners when they are upgraded.
    package static let upgraded = BucketStore.log + "upgraded"

    private let bucket: Bucket

    package init(_ bucket: Bucket) { self.bucket = bucket }

    /// - Parameter listing: of the log's directory.
    package static func names(in listing: [Bucket.Entry]) -> Set<String> {
        Set(listing.filter { $0.key.hasPrefix(prefix) }.map { String($0.key.dropFirst(prefix.count)) })
    }

    package func list() async throws -> Set<String> { Self.names(in: try await bucket.list(Self.prefix)) }

    package func add(_ name: String) async throws { try await bucket.put(Self.prefix + name, []) }

    package func remove(_ name: String) async throws { try await bucket.delete(Self.prefix + name) }

    /// Adds an owner if there is none. Of several nodes that start together, one succeeds.
    package func claim(for name: String) async throws {
        let (lock, _) = try await BucketLock.acquire(
            BucketLock.everything, in: BucketStore.claim, of: bucket, for: .seconds(12), waiting: .seconds(20)
        )
        try await lock.release {
            if try await list().isEmpty {
                try await bucket.put(Self.prefix + name, [], before: lock.deadline)
            }
        }
    }
}
