import ChunkStore
import FleetModel
import FleetPlan
import Prefetch
import Support
import Synchronization

/// Resolves the tags of rollouts from this machine's records (docs/fleet/reference/rollouts.md, "The record of a site").
final class ReleasedTags: TagAuthority {
    /// How long a node that starts asks the others, before it serves its own records.
    private static let startTimeout = Duration.seconds(2)
    /// How long a client node waits for the records of a site's node whose answer differs from its own.
    private static let reviewTimeout = Duration.seconds(5)

    private enum Source: Equatable {
        case installed([String: InstalledRollout])
        case followed([String: SiteRelease.Decision])
    }

    private struct Target {
        let digest: Digest
        let rollout: String
    }

    private let records: SiteRecords
    /// Nil unless this is a client node.
    private let follower: ReleaseFollower?
    private let environment: Watched<FleetEnvironment>
    /// By the tag's name in the store.
    private let cache = Mutex<(source: Source, targets: [String: Target])?>(nil)
    /// When a node that starts stops waiting for the others. Nil once they have answered.
    private let startDeadline = Watched<ContinuousClock.Instant?>(nil)

    init(_ records: SiteRecords, follower: ReleaseFollower?, _ environment: Watched<FleetEnvironment>) {
        self.records = records
        self.follower = follower
        self.environment = environment
    }

    private var clock: FleetClock { environment.value.clock }

    /// Call it after the configuration has changed, which decides the names in the store.
    func forgetNames() { cache.withLock { $0 = nil } }

    /// Delays the pulls of released tags until `endStart`, because the site may have decided while this node was off.
    func beginStart() { startDeadline.update { [now = clock.now] in $0 = now + Self.startTimeout } }

    func endStart() { startDeadline.update { $0 = nil } }

    private func target(of tag: ReferenceName) -> Target? {
        let source =
            follower.map { Source.followed($0.rollouts.value.decisions) } ?? .installed(records.records.value)
        return cache.withLock { cache in
            // The comparison takes no time while both have the same storage.
            let targets = cache?.source == source ? cache?.targets ?? [:] : targets(of: source)
            cache = (source, targets)
            return targets[tag.text]
        }
    }

    private func targets(of source: Source) -> [String: Target] {
        let prefetcher = environment.value.prefetcher
        func name(_ image: Rollout.Image) -> String? { (try? image.tagTarget(prefetcher))?.tag.text }
        let shared =
            switch source {
            case .installed(let records): SharedTags(records, tagName: name)
            case .followed(let decisions): SharedTags(following: decisions, tagName: name)
            }
        return shared.winners.compactMapValues { claim in
            claim.image.reference?.digest.map { Target(digest: $0, rollout: claim.rollout) }
        }
    }

    func permits(_ digest: Digest, for tag: ReferenceName) -> Bool {
        guard let target = target(of: tag) else { return true }
        return target.digest == digest && startDeadline.value.map { $0 <= clock.now } != false
    }

    func ruling(on tag: ReferenceName) async -> TagRuling? {
        guard target(of: tag) != nil else { return nil }
        guard follower != nil else {
            if let deadline = startDeadline.value, clock.now < deadline {
                _ = try? await startDeadline.wait(within: deadline - clock.now, clock: clock.monotonic) {
                    $0 == nil
                }
            }
            return target(of: tag).map { TagRuling($0.digest, isProvisional: false) }
        }
        await environment.value.searchSite()
        let contact = environment.value.siteContact()
        guard contact != .removed else { return nil }
        return target(of: tag).map { TagRuling($0.digest, isProvisional: contact == .answers) }
    }

    /// The site's node has a later record or an earlier one, and a report finds out which.
    func review(_ tag: ReferenceName) async -> Digest? {
        guard let follower else { return target(of: tag)?.digest }
        var isSignersOwn: Bool {
            target(of: tag).map { follower.rollouts.value.usesSigner(of: $0.rollout) } ?? false
        }
        let current = environment.value
        if current.siteContact() == .answers, !isSignersOwn {
            let start = clock.now
            current.node.linkChannel.send(.reportRequested)
            await follower.waitForReport(after: start, within: Self.reviewTimeout, clock: clock.monotonic)
        }
        let contact = current.siteContact()
        return contact == .removed || contact == .answers && isSignersOwn ? nil : target(of: tag)?.digest
    }
}
