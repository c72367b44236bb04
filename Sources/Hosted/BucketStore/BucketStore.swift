import ChunkStore
import HostingProblems
import Logging
import ObjectStorage
import Problems
import PullThrough
import Support
import Synchronization

/// A bucket with the layout of Sources/Hosted/bucket-format.md, and the result of the last attempt to use it.
package final class BucketStore: Sendable {
    package static let (blobs, uploads, log, cache) = ("blobs/", "uploads/", "log/", "cache/")
    package static let (verified, claim) = ("verified/", "claim/")
    package static let directories = [blobs, uploads, log, cache, verified, claim]
    /// The key of the empty object which says that the log may have lost records.
    package static let incomplete = log + "incomplete"
    private static let version = (key: "version", text: Array("edgenode bucket 1\n".utf8))

    package let bucket: Bucket
    package let logger: Logger
    /// Nil if the bucket is not used on behalf of a node.
    package let identity: BucketIdentity?
    private let state = Mutex<(isOpen: Bool, failure: String?)>((false, nil))

    package init(_ bucket: Bucket, identity: BucketIdentity?, logger: Logger) {
        (self.bucket, self.identity, self.logger) = (bucket, identity, logger)
    }

    /// Why the bucket could not be read at the last attempt.
    package var failure: String? { state.withLock { $0.failure } }
    /// Whether the bucket has been reached since the start.
    package var isOpen: Bool { state.withLock { $0.isOpen } }

    /// Checks the layout's version, and writes it into an empty prefix or one that has lost it.
    /// - Parameter adoptsBlobs: whether blobs without a log count as edgenode's.
    package func open(again: Bool = false, adoptsBlobs: Bool = false) async throws {
        guard again || !isOpen else { return }
        if try await !checkLayout(adoptsBlobs: adoptsBlobs || isOpen) {
            try await noteExpiry()
            try await bucket.put(Self.version.key, Self.version.text)
        }
        state.withLock { $0.isOpen = true }
    }

    /// Throws if the prefix belongs to another application.
    /// - Returns: whether it has a version object.
    package func checkLayout(adoptsBlobs: Bool = false) async throws -> Bool {
        if try await hasVersion() { return true }
        // Web consoles represent a folder by an empty object.
        let keys = try await bucket.list("", limit: 100).map(\.key).filter {
            !$0.isEmpty && !$0.hasSuffix("/")
        }
        guard let other = keys.first(where: { !Self.isOwn($0) || !adoptsBlobs && $0.hasPrefix(Self.blobs) })
        else { return false }
        // Another node may have begun to use the prefix in the meantime.
        if try await hasVersion() { return true }
        let log = try await bucket.list(Self.log)
        guard BucketLog.segments(in: log).isEmpty, BucketOwners.names(in: log).isEmpty else { return false }
        throw BucketError(
            .refused,
            "\(bucket.location) is not empty: it contains \(TerminalText.line(other)); use an empty prefix in bucket.url, such as \(bucket.location)/edgenode"
        )
    }

    private func hasVersion() async throws -> Bool {
        guard let found = try await bucket.bytes(of: Self.version.key, limit: 1024) else { return false }
        guard found == Self.version.text else {
            throw BucketError(
                .refused,
                "\(bucket.location) contains a backup, other data, or the layout of a newer edgenode; use another prefix in bucket.url"
            )
        }
        return true
    }

    package func hasBlobs() async throws -> Bool {
        try await bucket.list(Self.blobs, limit: 100).contains { Self.isOwn($0.key) }
    }

    /// Stops garbage collection, because the version or the owners are gone. They are the oldest objects, so whatever has
    /// expired them may also have expired segments.
    package func noteExpiry() async throws {
        if try await hasBlobs() { try await bucket.put(Self.incomplete, []) }
    }

    /// Describes a lifecycle rule that removes hosted content, if there is one.
    package func lifecycleProblem() async throws -> Problem? {
        try await bucket.lifecycleRules(for: [Self.blobs, Self.log, Self.version.key]).first(
            where: \.removesObjects
        ).map { Problem(.bucketLifecycleRule, subject: "\(bucket.location)", ["rule": $0.name]) }
    }

    /// Whether a key has the exact form of a blob, a marker, a cached layer or a lock.
    private static func isOwn(_ key: String) -> Bool {
        digest(ofKey: key) != nil || [log, claim].contains { key.hasPrefix($0 + "lock-") }
            || [uploads, cache, verified].contains {
                key.hasPrefix($0) && digest(ofKey: "\(blobs)sha256/\(key.dropFirst($0.count))") != nil
            }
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
        let digest = try? Digest(
            parsing: key.dropFirst(blobs.count).split(separator: "/").joined(separator: ":"))
        return digest.flatMap { Self.key(of: $0) == key ? $0 : nil }
    }

    /// The key of the empty object which says that a blob was uploaded to a repository.
    package static func key(ofUpload digest: Digest, to repository: String) -> String {
        uploads + Digest(of: "\(repository)@\(digest)".utf8).hex
    }

    /// - Returns: the ETag.
    @discardableResult
    package func put(_ object: StoredObject, as key: String) async throws -> String? {
        try await bucket.put(key, size: object.size) { try await object.read($0) }
    }

    /// Deletes edgenode's objects below a prefix that were last written longer ago than `age`.
    package func expire(_ prefix: String, after age: Duration) async throws {
        let old = try await bucket.list(prefix).filter {
            Self.isOwn($0.key) && bucket.now.timeIntervalSince($0.modified) > age / .seconds(1)
        }
        _ = try await old.concurrentMap(atOnce: 8) { try await self.bucket.delete($0.key) }
    }
}
