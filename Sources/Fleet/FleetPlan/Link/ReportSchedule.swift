import FleetModel
import Problems

/// Decides which changes a node reports to one uplink, and how soon (docs/fleet/reference/bandwidth.md, "What is reported when").
///
/// A report during a long poll costs a new connection, so only the changes that an operator waits for interrupt one. The
/// others are sent between two polls, which are short while something is changing.
struct ReportSchedule: Sendable {
    /// The number of reports that one kind of change may cause ahead of the counters.
    private struct Allowance: Sendable {
        private var left = 5

        mutating func renew() { self = Allowance() }

        mutating func spend() -> Bool {
            guard left > 0 else { return false }
            left -= 1
            return true
        }
    }

    /// The first pause between reports of progress. A small revision is installed within it.
    static let shortestPause = Duration.seconds(4)
    /// In intervals, the time between reports of counters.
    private static let counterPeriod = 120
    /// A node that does not poll has no open connection, and so sends its counters this much less often.
    private static let closedFactor = 24
    /// The longest time for which the end of a problem, a warning or an alarm waits for the end of a poll.
    private static let problemPause = Duration.seconds(30)
    /// In intervals, the time between reports of a flapping problem over an open connection.
    private static let flapPeriod = 40

    private var sent:
        (entries: [String: NodeReport.Entry], health: NodeReport.Health, at: ContinuousClock.Instant)?
    private var pause = shortestPause
    /// Whether the polls are short after a new error, which often ends soon.
    private var followsError = false
    private var flaps = FlapDetector()
    private var trafficAllowance = Allowance()
    private var factAllowance = Allowance()
    /// A new revision renews it.
    private var pullAllowance = Allowance()

    /// Records a report that the uplink has accepted.
    mutating func record(_ report: NodeReport, hasOffers: Bool, at now: ContinuousClock.Instant) {
        let news = ProblemNews(from: sent?.health ?? NodeReport.Health(), to: report.health)
        followsError = hasSteadyCode(in: news.newErrors, interval: report.interval, at: now)
        flaps.record(news.codes, period: report.interval * Self.counterPeriod, at: now)

        let states = report.rollouts.mapValues(\.progress.state)
        if hasOffers || followsError || states != sent?.entries.mapValues(\.progress.state) {
            pause = Self.shortestPause
        } else {
            pause = min(pause, report.interval)
        }
        let revisions = report.rollouts.mapValues(\.progress.activeRevision)
        if revisions != sent?.entries.mapValues(\.progress.activeRevision) { pullAllowance.renew() }
        sent = (report.rollouts, report.health, now)
    }

    /// Whether a rollout or its program has reached or left a result, or a rollback has changed. That interrupts a poll.
    func hasResult(in entries: [String: NodeReport.Entry]) -> Bool {
        guard let sent else { return true }
        if sent.entries.keys.contains(where: { entries[$0] == nil }) { return true }
        return entries.contains { name, entry in
            let before = sent.entries[name]
            let isSameList = before?.serial == entry.serial
            if let before, before.progress.run != entry.progress.run { return true }
            // The head office keeps a rollback, in case the node is lost.
            if let before, before.record?.rollback != entry.record?.rollback { return true }
            guard entry.isInProgress else {
                return !isSameList || before?.progress.state != entry.progress.state
            }
            return isSameList && before?.progress.state == .complete
        }
    }

    /// Returns when a change of the problems interrupts a poll, or nil if none does. A new error is reported at once,
    /// and other changes after a pause since the last report.
    func deadline(for health: NodeReport.Health, interval: Duration, at now: ContinuousClock.Instant)
        -> ContinuousClock.Instant?
    {
        guard let sent else { return now }
        let news = ProblemNews(from: sent.health, to: health)
        if hasSteadyCode(in: news.newErrors, interval: interval, at: now) { return now }
        let hasChanged =
            news.hasAcknowledgedAlarms || hasSteadyCode(in: news.codes, interval: interval, at: now)
        return hasChanged ? sent.at + min(interval, Self.problemPause) : nil
    }

    /// Returns how long to wait before `isDue` is asked.
    mutating func nextPause(_ entries: [String: NodeReport.Entry], interval: Duration) -> Duration {
        let longest = PollTuner.longestPoll(interval: interval)
        guard entries.values.contains(where: \.isInProgress) || followsError else { return longest }
        defer { pause = min(pause * 2, longest) }
        return min(pause, pause > Self.shortestPause ? longest : interval)
    }

    /// Whether anything has changed enough for a report between two polls.
    /// - Parameter isConnected: whether the node has an open connection to the uplink.
    mutating func isDue(
        _ entries: [String: NodeReport.Entry], _ health: NodeReport.Health, interval: Duration,
        isConnected: Bool, at now: ContinuousClock.Instant
    ) -> Bool {
        guard let sent, entries.mapValues(\.essence) == sent.entries.mapValues(\.essence) else { return true }
        if deadline(for: health, interval: interval, at: now) != nil { return true }

        let news = ProblemNews(from: sent.health, to: health)
        let hasTraffic = health.hasTraffic(since: sent.health)
        let hasNewPulls =
            entries.mapValues(\.progress.clients) != sent.entries.mapValues(\.progress.clients)
            || health.failedNames != sent.health.failedNames
        let age = now - sent.at
        if age >= interval * Self.counterPeriod * (isConnected ? 1 : Self.closedFactor) {
            if !hasTraffic { trafficAllowance.renew() }
            if !hasNewPulls { pullAllowance.renew() }
            if !news.hasNewFacts { factAllowance.renew() }
            return true
        }
        let flapPause = interval * (isConnected ? Self.flapPeriod : Self.counterPeriod)
        if !news.codes.isEmpty, age >= flapPause { return true }
        if hasNewPulls, pullAllowance.spend() { return true }
        if news.hasNewFacts, factAllowance.spend() { return true }
        return hasTraffic && trafficAllowance.spend()
    }

    private func hasSteadyCode(in codes: Set<String>, interval: Duration, at now: ContinuousClock.Instant)
        -> Bool
    {
        codes.contains { !flaps.isFlapping($0, period: interval * Self.counterPeriod, at: now) }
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
        let stored = storeBytes ?? 0
        let before = earlier.storeBytes ?? 0
        return servedBytes != earlier.servedBytes || abs(stored - before) > max(before / 20, 1 << 20)
    }
}
