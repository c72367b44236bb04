import FleetModel
import FleetProblems
import Problems
import Support

/// Decides which revisions of one rollout a head office node fetches, and when (docs/fleet/reference/rollouts.md, "Stocking").
/// It does no I/O and reads no clock.
///
/// The driver calls `update` when the rollout or its platforms may have changed, and performs the steps of `next`.
package struct StockPlan: Sendable {
    /// One attempt to check a revision and to fetch what the node lacks of it.
    package struct Attempt: Sendable, Equatable {
        package let revision: Rollout
        package let platforms: [String]
        /// Whether to look for signatures and other attachments, which takes requests to the registry.
        package let fetchesAttachments: Bool
        /// Whether the last attempt has failed for lack of space, so that this one measures it before it downloads.
        package let measuresSpace: Bool
        fileprivate let round: Int
    }

    package struct Result: Sendable {
        package var missing: [RolloutStock.Item] = []
        /// Whether a source could not be reached.
        package var hadOutage = false
        package var lackedSpace = false
        /// Whether a registry may have attachments that the node lacks.
        package var lacksAttachments = false

        package init() {}
    }

    /// How far a running attempt is.
    package struct Progress: Sendable {
        /// The first of the items that are still missing.
        let missing: [RolloutStock.Item]
        let missingCount: Int
        package var fetchedBytes: Int64

        package init(failed: [RolloutStock.Item], waiting: ArraySlice<RolloutStock.Item>, fetchedBytes: Int64)
        {
            let limit = RolloutStock.Revision.itemLimit
            missing = Array(failed.prefix(limit) + waiting.prefix(limit))
            missingCount = failed.count + waiting.count
            self.fetchedBytes = fetchedBytes
        }
    }

    package enum Step: Sendable, Equatable {
        /// The driver answers with `finish`.
        case stock(Attempt)
        /// The driver answers with `finishDeltas`, also after a failure.
        case computeDeltas(of: Rollout, base: Rollout, platforms: [String])
        case wait(Duration)
    }

    private struct Entry: Sendable {
        let revision: Rollout
        var stock: RolloutStock.Revision
        /// Nil if an attempt is due now.
        var due: ContinuousClock.Instant?
        var backoff = Backoff(initial: .seconds(1), maximum: .seconds(300))
        var needsAttachments = true
        var lackedSpace = false
        /// The first missing item, once the failure is worth a problem.
        var failure: RolloutStock.Item?

        init(_ revision: Rollout) {
            self.revision = revision
            stock = RolloutStock.Revision(revision.revision)
        }

        /// Ignores a promotion. Two head office nodes can give one `id` to different revisions.
        func isOf(_ other: Rollout) -> Bool {
            revision.id == other.id && revision.revision == other.revision
                && revision.content == other.content
        }
    }

    /// In intervals, the time between the checks of a complete revision.
    private static let checkPeriod = 4
    private static let longestPauseInOutage = Duration.seconds(60)
    /// The number of attempts that an outage may fail before it is a problem.
    private static let toleratedFailures = 2

    private var list: Rollout?
    private var platforms: [String] = []
    /// In the order in which they are fetched.
    private var entries: [Entry] = []
    /// The revision from which the deltas of the newest one are still to be computed.
    private var deltaBase: Rollout?
    /// Counts the calls of `recheck`.
    private var round = 0

    package init() {}

    /// - Returns: whether the work has changed, so that the driver must cancel its current step.
    @discardableResult
    package mutating func update(_ next: Rollout, record: PublishedRollout?, platforms wanted: [String])
        -> Bool
    {
        let revisions = Self.revisions(of: next, record)
        let previous = exchange(&list, with: next)
        let hasSameRevisions = entries.elementsEqual(revisions) { $0.isOf($1) }
        guard !hasSameRevisions || wanted != platforms else { return false }

        if previous?.id != next.id { deltaBase = next.restores == nil ? previous?.releasedRevision : nil }
        entries = revisions.map { revision in entries.first { $0.isOf(revision) } ?? Entry(revision) }
        if wanted != platforms {
            platforms = wanted
            for index in entries.indices {
                entries[index].stock = RolloutStock.Revision(entries[index].revision.revision)
            }
            recheck()
        }
        return true
    }

    /// Returns the revisions that a head office must have, the most needed first.
    package static func revisions(of list: Rollout, _ record: PublishedRollout?) -> [Rollout] {
        let inEffect = list.promoted ? [list] : [list, list.releasedRevision].compactMap(\.self)
        let restorable = (record?.restorable(before: list) ?? []).reversed()
        return inEffect + restorable.filter { old in !inEffect.contains { $0.id == old.id } }
    }

    /// Makes all revisions due, because content may have been lost or an obstacle may be gone.
    package mutating func recheck() {
        round += 1
        for index in entries.indices {
            entries[index].due = nil
            entries[index].needsAttachments = true
            guard entries[index].stock.state == .incomplete else { continue }
            entries[index].stock = RolloutStock.Revision(entries[index].revision.revision)
        }
    }

    package func next(at now: ContinuousClock.Instant) -> Step {
        let due = entries.filter { $0.due ?? now <= now }
        // Attempts that fail slowly must not keep the other revisions from their turn.
        if let entry = due.first(where: { $0.due == nil }) ?? due.min(by: { $0.due ?? now < $1.due ?? now }) {
            return .stock(
                Attempt(
                    revision: entry.revision, platforms: platforms,
                    fetchesAttachments: entry.needsAttachments,
                    measuresSpace: entry.lackedSpace, round: round))
        }
        if let deltaBase, let newest = entries.first, newest.stock.state == .complete {
            return .computeDeltas(of: newest.revision, base: deltaBase, platforms: platforms)
        }
        return .wait(entries.compactMap(\.due).min().map { $0 - now } ?? Self.longestPauseInOutage)
    }

    package mutating func report(_ progress: Progress, of attempt: Attempt) {
        guard let index = index(of: attempt) else { return }
        // The reasons of the last attempt stay until this one makes progress.
        guard entries[index].stock.state != .incomplete || progress.fetchedBytes > 0 else { return }
        entries[index].stock = RolloutStock.Revision(
            attempt.revision.revision, .fetching, missing: progress.missing)
        entries[index].stock.missingCount = progress.missingCount
        entries[index].stock.fetchedBytes = progress.fetchedBytes
    }

    /// - Parameter interval: the node's `fleet.interval`.
    package mutating func finish(
        _ attempt: Attempt, _ result: Result, interval: Duration, at now: ContinuousClock.Instant
    ) {
        guard let index = index(of: attempt) else { return }
        var entry = entries[index]
        var pause = interval * Self.checkPeriod
        let state: RolloutStock.State = result.missing.isEmpty ? .complete : .incomplete
        entry.stock = RolloutStock.Revision(attempt.revision.revision, state, missing: result.missing)
        entry.lackedSpace = result.lackedSpace
        if state == .complete { entry.failure = nil }
        if state == .incomplete || result.lacksAttachments {
            pause = entry.backoff.next()
        } else {
            entry.backoff.reset()
        }
        if result.hadOutage { pause = min(pause, Self.longestPauseInOutage) }
        if !result.hadOutage || entry.backoff.failures > Self.toleratedFailures {
            entry.failure = result.missing.first
        }
        if attempt.round == round {
            entry.due = now + pause
            entry.needsAttachments = state == .incomplete || result.lacksAttachments
        }
        entries[index] = entry
    }

    package mutating func finishDeltas(of revision: Rollout) {
        if list?.id == revision.id { deltaBase = nil }
    }

    private func index(of attempt: Attempt) -> Int? {
        attempt.platforms == platforms ? entries.firstIndex { $0.isOf(attempt.revision) } : nil
    }

    // MARK: status

    /// - Parameter current: the newest list, which the plan may not have been given yet.
    package func stock(of current: Rollout) -> RolloutStock {
        guard list?.id == current.id else {
            return RolloutStock(platforms: platforms, revisions: [RolloutStock.Revision(current.revision)])
        }
        return RolloutStock(platforms: platforms, revisions: entries.map(\.stock))
    }

    /// The problem with the most needed revision that cannot be fetched.
    package var problem: Problem? {
        guard let list, let entry = entries.first(where: { $0.failure != nil }), let item = entry.failure
        else { return nil }
        let facts = [
            "revision": "\(entry.revision.revision)", "name": item.name, "reason": item.reason ?? "unknown",
        ]
        let isInEffect = entry.revision.id == list.id || entry.revision.id == list.releasedRevision?.id
        return isInEffect
            ? Problem(.rolloutContentMissing, subject: list.name, facts)
            : Problem(.rollbackContentMissing, subject: list.name, facts)
    }
}
