import FleetModel
import FleetPlan
import FleetProblems
import FleetSite
import Logging
import Problems
import Support

/// The changes that the head office makes by itself: promotions after canaries, and refreshes.
extension RolloutPublisher {
    /// A registry's refusal of a rollout's image. The node asks again until it ends.
    struct Refusal {
        let problem: Problem
        let attempts: Int
        let time: ContinuousClock.Instant
    }

    /// This many failed refreshes in a row are a problem. With their pauses, they take about ten minutes.
    private static let failureLimit = 8

    /// The pause doubles from five seconds to ten minutes.
    private static func pause(afterFailures count: Int) -> Duration {
        .seconds(min(5 << min(count - 1, 7), 600))
    }

    private nonisolated var now: ContinuousClock.Instant { environment.clock.now }

    func promoteCanaries(_ status: @Sendable () -> FleetStatus) async {
        for (name, record) in records {
            guard let rollout = own(name), !rollout.promoted, !hasReturnedList(name) else { continue }
            let status = status()
            guard trials.update({ $0.observe(rollout, in: status, for: record.draft.canarySeconds, at: now) })
            else { continue }
            do { _ = try await promote(name, id: rollout.id, ChangeContext(author: "canaries")) } catch {
                logger.error("failed to promote rollout \(name): \(error)")
            }
        }
    }

    nonisolated func canarySecondsLeft(_ name: String) -> Int? {
        own(name).flatMap { trials.value.secondsLeft(of: $0, at: now) }
    }

    var hasDueRefresh: Bool { records.keys.contains(where: isRefreshDue) }

    private func isRefreshDue(_ name: String) -> Bool {
        guard let seconds = records[name]?.draft.refreshSeconds, own(name) != nil else { return false }
        if let last = refreshed[name] {
            let interval = Duration.seconds(seconds)
            let retry = failedRefreshes[name].map { Self.pause(afterFailures: $0) }
            return now - last >= min(interval, retry ?? interval)
        }
        // The first refresh waits until each known site has reported since the start, or has had time to.
        return table.value.rows.values.allSatisfy {
            $0.received >= started.milliseconds
                || now - started.instant > min($0.signed.report.interval * 2, .seconds(600)) + .seconds(15)
        }
    }

    /// Resolves the images of the rollouts that are due, and creates revisions for those that have changed.
    func refresh() async {
        for name in records.keys {
            await lock.locked { @Sendable in await self.refresh(name) }
        }
    }

    private func refresh(_ name: String) async {
        guard let draft = records[name]?.draft, isRefreshDue(name) else { return }
        defer { refreshed[name] = now }
        // The tags of a restored node may be older than those of its sites.
        guard plan(for: name).lostList == nil, !hasReturnedList(name) else {
            refreshProblems[name] = Problem(.rolloutRefreshBlocked, subject: name)
            return
        }
        do {
            let change = try await publish(name, draft, ChangeContext(author: "refresh", isRefresh: true))
            guard failedRefreshes[name] == nil else { return }
            refreshProblems[name] = change.deletedTags.map {
                Problem(.rolloutTagDeleted, subject: name, ["images": $0.abbreviatedList(limit: 5)])
            }
        } catch {
            noteFailedRefresh(of: name, "\(error)")
        }
    }

    func noteFailedRefresh(of name: String, _ reason: String) {
        let count = failedRefreshes[name, default: 0] + 1
        failedRefreshes[name] = count
        guard count >= Self.failureLimit else { return }
        refreshProblems[name] = Problem(.rolloutRefreshFailed, subject: name, ["reason": reason])
    }

    /// Only the names that the rollout already has count, because registries also refuse misspelled ones.
    /// - Parameter reasons: the refusals of a draft's names.
    /// - Returns: whether one counts.
    @discardableResult
    func noteRefusal(of name: String, among reasons: [String: String]) -> Bool {
        guard let reason = records[name]?.draft.images.compactMap({ reasons[$0.name] }).first else {
            return false
        }
        refusals[name] = Refusal(
            problem: Problem(.rolloutImageRefused, subject: name, ["reason": reason]),
            attempts: (refusals[name]?.attempts ?? 0) + 1, time: now)
        return true
    }

    /// Asks again for the images that were refused, so that the problem ends with its cause. Creates no revision.
    func checkRefusals() async {
        for (name, refusal) in refusals
        where now - refusal.time >= Self.pause(afterFailures: refusal.attempts) {
            var resolver = DraftResolver(environment.prefetcher, after: heldRevisions(of: name))
            var isAnswered = true
            if let draft = records[name]?.draft {
                let content = try? await resolver.resolve(draft)
                isAnswered = content != nil && resolver.outages.isEmpty
            }
            // A command may have succeeded in the meantime.
            guard let last = refusals[name] else { continue }
            if isAnswered {
                refusals[name] = nil
            } else if !noteRefusal(of: name, among: resolver.refusals) {
                // An outage does not show that the refusal has ended.
                refusals[name] = Refusal(problem: last.problem, attempts: last.attempts + 1, time: now)
            }
        }
    }
}
