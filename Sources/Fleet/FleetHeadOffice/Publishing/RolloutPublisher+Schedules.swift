import FleetModel
import FleetPlan
import FleetSite
import Logging
import Problems
import Support

/// The changes that the head office makes by itself: promotions after canaries, and refreshes.
extension RolloutPublisher {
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
        if let last = refreshed[name] { return now - last >= .seconds(seconds) }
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
            let change = try await publish(name, draft, ChangeContext(author: "refresh"))
            refreshProblems[name] = change.deletedTags.map {
                Problem(.rolloutTagDeleted, subject: name, ["images": $0.abbreviatedList(limit: 5)])
            }
        } catch {
            refreshProblems[name] = Problem(.rolloutRefreshFailed, subject: name, ["reason": "\(error)"])
        }
    }
}
