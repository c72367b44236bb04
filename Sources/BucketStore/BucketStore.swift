import ChunkStore
import Logging
import ObjectStorage
import PullThrough
import Support
import Synchronization

/// A bucket with the layout of docs/object-storage.md, and the result of the last attempt to use it.
package final class BucketStore: Sendable {
    package static let (blobs, uploads, log, cache) = ("blobs/", "uploads/", "log/", "cache/")
    private static let version = (key: "version", text: Array("edgenode bucket 1\n".utf8))

    package let bucket: Bucket
    package let logger: Logger
    private let state = Mutex<(isOpen: Bool, failure: String?)>((false, nil))

    package init(_ bucket: Bucket, logger: Logger) { (self.bucket, self.logger) = (bucket, logger) }

    /// Why the bucket could not be read at the last attempt.
    package var failure: String? { state.withLock { $0.failure } }
    /// Whether the bucket has been reached since the start.
    package var isOpen: Bool { state.withLock { $0.isOpen } }

    /// Checks the layout's version, and writes it into a new bucket.
    package func open(again: Bool = false) async throws {
        guard again || !isOpen else { return }
        if let found = try await bucket.bytes(of: Self.version.key, limit: 1024) {
            guard found == Self.version.text else {
                throw BucketError(
                    .refused,
                    "\(bucket.location) contains a backup, other data, or the layout of a newer edgenode; use another prefix in bucket.url"
                )
            }
        } else {
            try await bucket.put(Self.version.key, Self.version.text)
        }
        state.withLock { $0.isOpen = true }
    }

    /// Runs `body` on the open bucket, and records whether it succeeded.
    package func monitoring<Value>(_ body: () async throws -> Value) async throws -> Value {
        do {
            try await open(again: failure != nil)
            let value = try await body()
            if state.withLock({ $0.failure.take() }) != nil {
                logger.notice("\(bucket.location) is available again")
            }
            return value
        } catch {
            if !Task.isCancelled, state.withLock({ exchange(&$0.failure, with: "\(error)") }) == nil {
                logger.error("\(error)")
            }
            throw error
        }
    }

    package static func key(of digest: Digest) -> String {
        "\(blobs)\(digest.algorithm.rawValue)/\(digest.hex)"
    }

    package static func digest(ofKey key: String) -> Digest? {
        try? Digest(parsing: key.dropFirst(blobs.count).split(separator: "/").joined(separator: ":"))
    }

    /// The key of the empty object which says that a blob was uploaded to a repository.
    package static func key(ofUpload digest: Digest, to repository: String) -> String {
        uploads + Digest(of: "\(repository)@\(digest)".utf8).hex
    }

    package func put(_ object: StoredObject, as key: String) async throws {
        try await bucket.put(key, size: object.size) { try await object.read($0) }
    }

    /// Deletes the objects below a prefix that were last written longer ago than `age`.
    package func expire(_ prefix: String, after age: Duration) async throws {
        let old = try await bucket.list(prefix).filter {
            bucket.now.timeIntervalSince($0.modified) > age / .seconds(1)
        }
        _ = try await old.concurrentMap(atOnce: 8) { try await self.bucket.delete($0.key) }
    }
}
