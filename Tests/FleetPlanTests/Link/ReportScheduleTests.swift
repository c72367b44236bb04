import FleetModel
import Problems
import Testing

@testable import FleetPlan

@Suite struct ReportScheduleTests {
    typealias State = RolloutProgress.State

    private let start = ContinuousClock.now
    private var schedule = ReportSchedule()
    private var report = NodeReport(name: "node", site: SiteIdentity(name: "shop-a"), interval: .seconds(30))

    private func entries(_ state: State?, serial: UInt64 = 1) -> [String: NodeReport.Entry] {
        state.map { ["till": NodeReport.Entry(serial: serial, RolloutProgress($0))] } ?? [:]
    }

    @Test(
        arguments: [
            (.complete, .complete, 1, false), (.complete, .pending, 2, false),
            (.complete, .complete, 2, true),
            (.complete, .fetching, 1, true), (.pending, .fetching, 1, false), (.fetching, .failed, 1, true),
            (.failed, .fetching, 1, false), (.fetching, .waiting, 1, true), (.complete, nil, 1, true),
            (nil, .pending, 1, false),
        ] as [(State?, State?, UInt64, Bool)])
    mutating func onlyResultsInterruptAPoll(sent: State?, now: State?, serial: UInt64, isUrgent: Bool) {
        report.rollouts = entries(sent)
        schedule.record(report, hasOffers: false, at: start)
        #expect(schedule.hasResult(in: entries(now, serial: serial)) == isUrgent)
    }

    /// Returns the number of reports in a day.
    private mutating func reports(isConnected: Bool = true, _ change: (inout NodeReport, Int) -> Void) -> Int
    {
        schedule.record(report, hasOffers: false, at: start)
        var (count, now) = (0, start)
        while now - start < .seconds(86_500) {
            now += schedule.nextPause(report.rollouts, interval: report.interval)
            change(&report, Int((now - start).components.seconds))
            guard
                schedule.isDue(
                    report.rollouts, report.health, interval: report.interval, isConnected: isConnected,
                    at: now)
            else { continue }
            schedule.record(report, hasOffers: false, at: now)
            count += 1
        }
        return count
    }

    @Test mutating func countersAreSentHourlyOrDaily() {
        #expect(reports { $0.health.wanBytes = Int64($1) } == 23)
        #expect(reports(isConnected: false) { $0.health.wanBytes = Int64($1) } == 1)
        #expect(reports { $0.health.servedBytes = Int64($1) } == 28)
    }

    @Test mutating func changedFactsCauseAtMostFiveReportsAheadOfTime() {
        report.health.activeProblems = [.error("peer_down", ["age": "0"])]
        #expect(reports { $0.health.activeProblems = [.error("peer_down", ["age": "\($1)"])] } == 28)
    }

    /// The delay is in seconds since the last report, and nil if the poll goes on.
    @Test(
        arguments: [
            ([], [.error("a")], 0), ([.error("a")], [.error("a"), .error("b")], 0),
            ([.error("a", subject: "x")], [.error("a", subject: "y")], 0), ([.error("a")], [], 30),
            ([], [.warning("w")], 30), ([.warning("w")], [], 30),
            ([.error("a", ["age": "1"])], [.error("a", ["age": "2"])], nil),
            ([.warning("w")], [.warning("w")], nil),
        ] as [([Problem], [Problem], Int?)])
    mutating func theIdentitiesOfProblemsInterruptAPoll(sent: [Problem], now: [Problem], delay: Int?) {
        report.health.activeProblems = sent
        schedule.record(report, hasOffers: false, at: start)
        report.health.activeProblems = now
        let deadline = schedule.deadline(for: report.health, interval: report.interval, at: start)
        #expect(deadline == delay.map { start + .seconds($0) })
    }

    @Test(arguments: [(0, 1, true), (1, 2, true), (2, 0, true), (2, 2, false)])
    mutating func newAndAcknowledgedAlarmsInterruptAPoll(sent: Int, now: Int, interrupts: Bool) {
        let alarm = Problem(code: "corrupt", severity: .event, subject: "", facts: [:], since: 1)
        report.health.alarms = sent
        report.health.alarmDetails = Array(repeating: alarm, count: sent)
        schedule.record(report, hasOffers: false, at: start)
        report.health.alarms = now
        report.health.alarmDetails = Array(repeating: alarm, count: now)
        let deadline = schedule.deadline(for: report.health, interval: report.interval, at: start)
        #expect(deadline == (interrupts ? start + .seconds(30) : nil))
    }

    @Test mutating func aStalledTransferIsNoNews() {
        report.rollouts = entries(.fetching)
        #expect(reports { $0.rollouts["till"]?.progress.secondsLeft = $1 } == 23)
    }

    @Test mutating func pullsCauseAtMostFiveReportsAheadOfTime() {
        report.rollouts = entries(.complete)
        report.health.failedPulls = [FailedPull(name: "app:1", reason: "", clients: 1)]
        #expect(reports { $0.health.failedPulls?[0].reason = String(repeating: "x", count: $1 % 7) } == 23)
        #expect(reports { $0.rollouts["till"]?.progress.clients = $1 } == 28)
        #expect(reports { $0.health.failedPulls?[0].name = "app:\($1)" } == 23)
    }

    @Test mutating func progressIsSentAtEveryInterval() {
        report.rollouts = entries(.fetching)
        #expect((2880...2890).contains(reports { $0.rollouts["till"]?.progress.bytes = Int64($1) }))
    }
}

extension Problem {
    static func error(_ code: String, subject: String = "", _ facts: [String: String] = [:]) -> Problem {
        Problem(code: code, severity: .error, subject: subject, facts: facts)
    }

    static func warning(_ code: String) -> Problem {
        Problem(code: code, severity: .warning, subject: "", facts: [:])
    }
}
