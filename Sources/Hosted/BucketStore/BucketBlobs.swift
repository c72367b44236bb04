import ChunkStore
import ObjectStorage
import Support
import Synchronization
import Upstream

/// Uploads blobs to a bucket, and checks that they are intact there (Sources/Hosted/hosting.md#lost-and-corrupt-blobs).
///
/// An ETag is not a checksum on every server, but it changes with the object. So each ETag is verified once, by the
/// upload or by a download. For a large blob, an empty object records that for the other nodes and for later starts.
package final class BucketBlobs: Sendable {
    /// Which earlier results for the same ETag a check accepts instead of a download.
    package enum Reuse: Sendable { case all, failures, nothing }

    package static let markerLifetime = Duration.seconds(365 * 86_400)
    private static let (largeSize, resultLimit): (Int64, Int) = (1 << 20, 10_000)

    private let remote: BucketStore
    /// Whether the object is intact, by the key of its marker.
    private let results = Mutex<[String: Bool]>([:])

    package init(_ remote: BucketStore) { self.remote = remote }

    /// Returns nil if the ETag is too short to identify the contents.
    private static func marker(_ digest: Digest, _ entityTag: String?) -> String? {
        guard let tag = entityTag?.filter({ $0 != "\"" }), tag.utf8.count >= 16 else { return nil }
        return BucketStore.verified + Digest(of: "\(digest) \(tag)".utf8).hex
    }

    package func put(_ object: StoredObject, as digest: Digest) async throws {
        let tag = try await remote.put(object, as: BucketStore.key(of: digest))
        await note(true, Self.marker(digest, tag), shares: object.size > Self.largeSize)
    }

    /// Returns false if the blob is missing or corrupt, and throws if that is unknown.
    /// - Parameter mayWrite: whether the result may be recorded in the bucket.
    package func isIntact(_ digest: Digest, size: Int64, reusing reuse: Reuse, mayWrite: Bool) async throws
        -> Bool
    {
        let (bucket, key) = (remote.bucket, BucketStore.key(of: digest))
        guard let head = try await bucket.head(key), head.size == size else { return false }
        if reuse != .nothing, let marker = Self.marker(digest, head.entityTag) {
            if let known = results.withLock({ $0[marker] }), !known || reuse == .all { return known }
            if reuse == .all, size > Self.largeSize, try await bucket.size(of: marker) != nil {
                await note(true, marker, shares: false)
                return true
            }
        }
        let response: UpstreamResponse
        do { response = try await bucket.open(key) } catch {
            guard error.kind == .notFound else { throw error }
            return false
        }
        defer { response.body.cancel() }
        var hasher = DigestHasher(digest.algorithm)
        do {
            while let bytes = try await response.body.next() {
                bytes.withUnsafeReadableBytes { hasher.update($0) }
            }
        } catch { throw BucketError(.unavailable, "\(bucket.location) is unavailable: \(error)") }
        let isIntact = hasher.finalize() == digest
        await note(
            isIntact, Self.marker(digest, response.metadata.entityTag),
            shares: mayWrite && size > Self.largeSize)
        return isIntact
    }

    private func note(_ isIntact: Bool, _ marker: String?, shares: Bool) async {
        guard let marker else { return }
        results.withLock { results in
            if results.count >= Self.resultLimit { results = [:] }
            results[marker] = isIntact
        }
        guard shares else { return }
        do {
            if isIntact {
                try await remote.bucket.put(marker, [])
            } else {
                try await remote.bucket.delete(marker)
            }
        } catch { remote.logger.warning("failed to record the check of \(marker): \(error)") }
    }
}
