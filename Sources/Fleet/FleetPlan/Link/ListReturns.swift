import FleetModel
import Support

/// Decides which signed lists a node returns to a head office that was restored from a backup.
struct ListReturns: Sendable {
    private var retries: [String: (time: ContinuousClock.Instant, failures: Int)] = [:]

    /// Whether a failed upload should be repeated, which takes another reply.
    func isRetryDue(at now: ContinuousClock.Instant) -> Bool { retries.values.contains { $0.time <= now } }

    /// Returns the lists that a reply asks for, and the removals of the rollouts that it offers again.
    mutating func select(for reply: SyncReply, _ step: LinkStep) -> [String] {
        let lost = step.view.lists.filter { name, serial in
            let isOfferOutdated = reply.offers[name].map { $0 < serial } ?? false
            return reply.profileHash != nil && (reply.wanted.contains(name) || isOfferOutdated)
        }
        retries = retries.filter { name, retry in retry.time > step.now || lost[name] != nil }
        return lost.keys.filter { name in retries[name].map { $0.time <= step.now } ?? true }.sorted()
    }

    /// - Parameter failed: whether each failed upload was refused for good, as are the lists that others have signed.
    mutating func finish(_ names: [String], failed: [String: Bool], _ step: LinkStep) {
        let interval = step.view.interval
        let backoff = Backoff(initial: interval, maximum: interval * 20)
        for name in names {
            let failures = retries.removeValue(forKey: name)?.failures ?? 0
            guard let isRefused = failed[name] else { continue }
            let delay = isRefused ? interval * 2880 : backoff.delay(doublings: failures)
            retries[name] = (step.now + delay, failures + 1)
        }
    }
}
