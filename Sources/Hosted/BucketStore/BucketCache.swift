import ChunkStore
import Logging
import ObjectStorage
import PullThrough
import Support
import Synchronization

/// Copies the public layers that the node caches to the bucket, and offers them again after their eviction.
///
/// An object's key comes from the layer's name with its repository, because knowing a digest must not grant access.
package final class BucketCache: SecondTier {
    private static let (minimumSize, queueLimit): (Int64, Int) = (64 << 10, 10_000)
    private static let expiryInterval = Duration.seconds(6 * 3600)

    private let remote: BucketStore
    private let store: ChunkStore
    /// The keys of corrupt copies, which are not read again and are overwritten by the next upload.
    private let corrupt = Mutex<Set<String>>([])

    package init(_ remote: BucketStore, store: ChunkStore) { (self.remote, self.store) = (remote, store) }

    private static func key(of name: ReferenceName, _ digest: Digest) -> String? {
        name.text.hasPrefix("oci/") && name.text.hasSuffix("@\(digest)")
            ? BucketStore.cache + Digest(of: name.text.utf8).hex : nil
    }

    package func source(for request: FetchRequest) -> (any BodySource)? {
        guard remote.failure == nil, !request.isRefresh, request.access != .private,
            request.size ?? .max >= Self.minimumSize,
            let key = request.expected.flatMap({ Self.key(of: request.name, $0) }),
            !corrupt.withLock({ $0.contains(key) })
        else { return nil }
        return BucketSource(key, in: remote.bucket, hidesFailures: true) { isCorrupt in
            if isCorrupt { self.corrupt.withLock { _ = $0.insert(key) } }
        }
    }

    /// Uploads and expires layers until the task is cancelled. Call it once.
    package func run() async {
        let (queue, arrivals) = AsyncStream<Reference>.makeStream(
            bufferingPolicy: .bufferingNewest(Self.queueLimit))
        store.observe { event in
            guard case .named(let references) = event else { return }
            for reference in references
            where reference.access == .public && reference.size >= Self.minimumSize {
                if reference.origin != .upstream(BucketSource.name) { arrivals.yield(reference) }
            }
        }
        async let expiry: Void = expire()
        for await reference in queue {
            guard let key = Self.key(of: reference.name, reference.digest) else { continue }
            await PeriodicTask.run {
                (try? await upload(reference.digest, as: key)) == nil ? .seconds(10) : nil
            }
        }
        await expiry
    }

    private func upload(_ digest: Digest, as key: String) async throws {
        try await remote.monitoring {
            if !corrupt.withLock({ $0.contains(key) }), try await remote.bucket.size(of: key) != nil {
                return
            }
            guard let object = try? await store.peekObject(digest) else { return }
            try await remote.put(object, as: key)
            corrupt.withLock { _ = $0.remove(key) }
        }
    }

    private func expire() async {
        var next = ContinuousClock.now
        await PeriodicTask.run(every: .seconds(10)) {
            try? await remote.monitoring {
                guard .now >= next else { return try await remote.open(again: true) }
                let owners = try await BucketOwners(remote.bucket).list()
                if owners.isEmpty || remote.identity?.isAmong(owners) == true {
                    try await remote.expire(BucketStore.cache, after: remote.bucket.settings.cacheFor)
                }
                next = .now + Self.expiryInterval
            }
        }
    }
}
