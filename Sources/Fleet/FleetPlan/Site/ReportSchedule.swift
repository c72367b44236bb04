import FleetModel

/// Decides when a node reports to one uplink.
///
/// A report during a long poll costs a new connection, so only the changes that an operator waits for interrupt one. The
/// others are sent between two polls, which are short while something is changing.
package struct ReportSchedule: Sendable {
    /// The first pause between reports of progress. A small revision is installed within it.
    package static let shortestPause = Duration.seconds(4)
    /// In intervals, the time between reports of counters.
    private static let counterPeriod = 120
    /// A node that does not poll has no open connection, and so sends its counters this much less often.
    private static let closedFactor = 24
    private static let allowanceLimit = 5

    private var sent:
        (entries: [String: NodeReport.Entry], health: NodeReport.Health, at: ContinuousClock.Instant)?
    private var pause = shortestPause
    /// The number of reports that counters may cause ahead of time.
    private var allowance = allowanceLimit
    /// The number of reports that the clients' pulls may cause ahead of time. A new revision renews it.
    private var pullAllowance = allowanceLimit

    package init() {}

    /// Records a report that the uplink has accepted.
    package mutating func record(_ report: NodeReport, hasOffers: Bool, at now: ContinuousClock.Instant) {
        let isNewProblem = report.health.problem != nil && sent?.health.problem == nil
        let states = report.rollouts.mapValues(\.progress.state)
        if hasOffers || isNewProblem || states != sent?.entries.mapValues(\.progress.state) {
            pause = Self.shortestPause
        } else {
            pause = min(pause, report.interval)
        }
        let revisions = report.rollouts.mapValues(\.progress.activeRevision)
        if revisions != sent?.entries.mapValues(\.progress.activeRevision) {
            pullAllowance = Self.allowanceLimit
        }
        sent = (report.rollouts, report.health, now)
    }

    /// Whether a rollout or its program has reached or left a result, or the node has a problem that it has not reported.
    package func isUrgent(_ entries: [String: NodeReport.Entry], _ health: NodeReport.Health) -> Bool {
        guard let sent else { return true }
        if health.problem != nil, sent.health.problem == nil { return true }
        if sent.entries.keys.contains(where: { entries[$0] == nil }) { return true }
        return entries.contains { name, entry in
            let before = sent.entries[name]
            let isSameList = before?.serial == entry.serial
            if let before, before.progress.run != entry.progress.run { return true }
            guard entry.isInProgress else {
                return !isSameList || before?.progress.state != entry.progress.state
            }
            return isSameList && before?.progress.state == .complete
        }
    }

    /// Returns how long to wait before `isDue` is asked.
    package mutating func nextPause(_ entries: [String: NodeReport.Entry], interval: Duration) -> Duration {
        let longest = PollTuner.longestPoll(interval: interval)
        guard entries.values.contains(where: \.isInProgress) || sent?.health.problem != nil else {
            return longest
        }
        defer { pause = min(pause * 2, longest) }
        return min(pause, pause > Self.shortestPause ? longest : interval)
    }

    /// Whether anything has changed enough for a report between two polls.
    /// - Parameter isConnected: whether the node has an open connection to the uplink.
    package mutating func isDue(
        _ entries: [String: NodeReport.Entry], _ health: NodeReport.Health, interval: Duration,
        isConnected: Bool, at now: ContinuousClock.Instant
    ) -> Bool {
        guard let sent, entries.mapValues(\.essence) == sent.entries.mapValues(\.essence),
            health.alarms == sent.health.alarms,
            health.problem?.withoutDigits == sent.health.problem?.withoutDigits
        else { return true }
        let hasNewPulls =
            entries.mapValues(\.progress.clients) != sent.entries.mapValues(\.progress.clients)
            || health.failedNames != sent.health.failedNames
        if now - sent.at >= interval * Self.counterPeriod * (isConnected ? 1 : Self.closedFactor) {
            allowance = health.hasTraffic(since: sent.health) ? allowance : Self.allowanceLimit
            pullAllowance = hasNewPulls ? pullAllowance : Self.allowanceLimit
            return true
        }
        if hasNewPulls, pullAllowance > 0 {
            pullAllowance -= 1
            return true
        }
        guard allowance > 0, health.hasTraffic(since: sent.health) else { return false }
        allowance -= 1
        return true
    }
}

extension NodeReport.Entry {
    /// Whether the node has yet to reach a result.
    package var isInProgress: Bool { progress.state == .pending || progress.state == .fetching }

    /// Leaves out what changes while a transfer makes no progress, and what clients change.
    fileprivate var essence: Self {
        var entry = self
        entry.progress.secondsLeft = nil
        entry.progress.clients = nil
        if isInProgress { entry.progress.wanBytes = nil }
        return entry
    }
}

extension NodeReport.Health {
    fileprivate var failedNames: Set<String> { Set(failedPulls?.map(\.name) ?? []) }

    fileprivate func hasTraffic(since earlier: Self) -> Bool {
        let (stored, before) = (storeBytes ?? 0, earlier.storeBytes ?? 0)
        return servedBytes != earlier.servedBytes || abs(stored - before) > max(before / 20, 1 << 20)
    }
}

extension String {
    /// A message can contain an age or a size, which change all the time.
    fileprivate var withoutDigits: String { filter { !$0.isNumber } }
}
