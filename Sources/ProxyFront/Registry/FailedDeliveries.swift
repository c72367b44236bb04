import ChunkStore
import OCI
import PullThrough
import Support
import Synchronization

/// Remembers the parts of images whose latest fetch has met a `DeliveryObstacle`.
final class FailedDeliveries: Sendable {
    enum Part: Hashable, Sendable {
        /// The manifest or index that a tag has moved to, while the node still has its earlier target or none.
        case target(Tag)
        case manifest(Digest)
        case blob(Digest)
    }

    struct Failure: Sendable {
        let part: Part
        let obstacle: DeliveryObstacle
        let reason: String
        /// When the first of the consecutive failures happened.
        let first: ContinuousClock.Instant
        let latest: ContinuousClock.Instant
        /// Whether a download has broken off, so that the start of a response is no sign of recovery.
        let isCutShort: Bool
    }

    /// A machine that pulls once a day still gets the previous build at its second attempt.
    private static let lifetime = Duration.seconds(2 * 86_400)
    private static let partsPerRepository = 64

    private let clock: any MonotonicClock
    private let failures = Mutex(ExpiringCache<Repository, [Part: Failure]>(limit: 256))

    init(clock: any MonotonicClock) { self.clock = clock }

    func all(in repository: Repository) -> [Part: Failure] {
        failures.withLock { $0.count == 0 ? nil : $0.value(for: repository, now: clock.now) } ?? [:]
    }

    /// Records a failed fetch. A failure that is no obstacle replaces an earlier one, as a success does.
    func note(_ failure: FetchFailure, of part: Part, in repository: Repository, isCutShort: Bool = false) {
        guard failure != .cancelled else { return }
        guard let obstacle = DeliveryObstacle(failure) else { return forget(part, in: repository) }
        note(obstacle, reason: "\(failure)", of: part, in: repository, isCutShort: isCutShort)
    }

    func note(
        _ obstacle: DeliveryObstacle, reason: String, of part: Part, in repository: Repository,
        isCutShort: Bool = false
    ) {
        let now = clock.now
        failures.withLock { failures in
            var parts = failures.value(for: repository, now: now) ?? [:]
            parts[part] = Failure(
                part: part, obstacle: obstacle, reason: reason, first: parts[part]?.first ?? now, latest: now,
                isCutShort: isCutShort || parts[part]?.isCutShort == true)
            if parts.count > Self.partsPerRepository,
                let oldest = parts.values.min(by: { $0.latest < $1.latest })
            {
                parts[oldest.part] = nil
            }
            failures.set(parts, for: repository, until: now + Self.lifetime)
        }
    }

    func forget(_ part: Part, in repository: Repository) {
        failures.withLock { failures in
            guard var parts = failures.value(for: repository, now: clock.now),
                parts.removeValue(forKey: part) != nil
            else { return }
            guard let latest = parts.values.map(\.latest).max() else { return failures.remove(repository) }
            failures.set(parts, for: repository, until: latest + Self.lifetime)
        }
    }

    /// Returns the failures of an image's manifests and blobs, as far as the store shows which they are.
    func failures(of image: Digest, in repository: Repository, store: ChunkStore) async -> [Failure] {
        let known = all(in: repository)
        guard !known.isEmpty else { return [] }
        var graph = ImageGraph([image], isLimited: true)
        while let node = graph.next() {
            if let manifest = try? await store.parsedManifest(node.digest) { graph.add(manifest, for: node) }
        }
        return known.values.filter { failure in
            switch failure.part {
            case .target: false
            case .manifest(let digest), .blob(let digest): graph.digests.contains(digest)
            }
        }
    }
}
