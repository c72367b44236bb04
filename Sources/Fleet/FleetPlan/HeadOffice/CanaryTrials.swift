import FleetModel

/// Decides when a candidate is promoted: once all its canary sites have been complete and online for the draft's time.
package struct CanaryTrials: Sendable {
    /// The candidates whose canaries are complete, by name.
    private var trials: [String: (id: UInt64, since: ContinuousClock.Instant, seconds: Int)] = [:]

    package init() {}

    /// Records the state of the canaries, and returns whether the candidate has passed.
    package mutating func observe(
        _ candidate: Rollout, in status: FleetStatus, for seconds: Int, at now: ContinuousClock.Instant
    ) -> Bool {
        let name = candidate.name
        let canaries = status.sites.filter {
            candidate.isCanary(SiteIdentity(name: $0.name, labels: $0.labels))
        }
        guard !canaries.isEmpty, status.restoreSecondsLeft == nil,
            canaries.allSatisfy({ $0.rollouts[name]?.state == .complete && $0.state != .offline })
        else {
            trials[name] = nil
            return false
        }
        let since = trials[name].flatMap { $0.id == candidate.id ? $0.since : nil } ?? now
        trials[name] = (candidate.id, since, seconds)
        return now - since >= .seconds(seconds)
    }

    /// Nil unless the candidate's canaries are complete, and it is promoted after some time.
    package func secondsLeft(of candidate: Rollout, at now: ContinuousClock.Instant) -> Int? {
        guard let trial = trials[candidate.name], trial.id == candidate.id,
            (1..<RolloutDraft.manualPromotion).contains(trial.seconds)
        else { return nil }
        return max(0, trial.seconds - Int((now - trial.since).components.seconds))
    }
}
