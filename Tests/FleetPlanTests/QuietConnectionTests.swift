import FleetModel
import FleetPlan
import Testing

@Suite struct PollTunerTests {
    /// What lies between a site and its parent.
    struct Path: Sendable {
        /// A load balancer closes a request after this many silent seconds.
        var closes = Double.infinity
        /// A NAT router forgets a connection after this many silent seconds.
        var forgets = Double.infinity
        var buffers = false
        /// A proxy ends a response after this many seconds.
        var ends = Double.infinity

        func failure(of timing: PollRequest.Timing) -> PollTuner.Failure? {
            let silence = timing.heartbeat / .seconds(1)
            if silence >= min(closes, ends) { return .closed(after: .seconds(min(closes, ends))) }
            if timing.duration / .seconds(1) >= ends { return .expired(after: .seconds(ends)) }
            return silence >= forgets || buffers && timing.count > 1 ? .silent : nil
        }
    }

    private let start = ContinuousClock.now

    @Test(
        arguments: [
            (Path(), false, 55, 2), (Path(closes: 60), false, 55, 2), (Path(closes: 50), false, 36, 3),
            (Path(closes: 30), false, 22, 5), (Path(buffers: true), false, 55, 1),
            (Path(forgets: 30), false, 27, 1), (Path(), true, 265, 2), (Path(closes: 60), true, 53, 10),
            (Path(forgets: 240), true, 106, 5), (Path(buffers: true), true, 55, 1),
            (Path(ends: 15), false, 13, 1), (Path(ends: 100), false, 45, 2),
        ] as [(Path, Bool, Int64, Int)])
    func itFindsAPollThatPasses(path: Path, isMetered: Bool, heartbeat: Int64, count: Int) {
        var tuner = PollTuner()
        let longest = PollTuner.longestPoll(interval: .seconds(isMetered ? 145 : 30))
        for _ in 0..<12 {
            let timing = tuner.timing(lasting: longest, isMetered: isMetered, at: start)
            if let failure = path.failure(of: timing) {
                tuner.failed(timing, failure, at: start)
            } else {
                tuner.completed(timing)
            }
        }
        let timing = tuner.timing(lasting: longest, isMetered: isMetered, at: start)
        #expect(path.failure(of: timing) == nil)
        #expect(timing.heartbeat.components.seconds == heartbeat && timing.count == count)
        #expect(tuner.timing(lasting: longest, isMetered: isMetered, at: start + .seconds(90_000)).count == 2)
    }

    @Test func separateOutagesChangeNothing() {
        var tuner = PollTuner()
        let timing = tuner.timing(lasting: .seconds(110), isMetered: false, at: start)
        tuner.failed(timing, .silent, at: start)
        tuner.completed(timing)
        for failure in [.silent, .closed(after: .seconds(9)), .closed(after: .seconds(40))]
            as [PollTuner.Failure]
        {
            tuner.failed(timing, failure, at: start)
        }
        #expect(tuner.timing(lasting: .seconds(110), isMetered: false, at: start) == timing)
    }
}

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
        #expect(schedule.isUrgent(entries(now, serial: serial), report.health) == isUrgent)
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

    @Test mutating func anAgeInAMessageAndAStalledTransferAreNoNews() {
        report.health.problem = "a peer was last seen 0 seconds ago"
        #expect(reports { $0.health.problem = "a peer was last seen \($1) seconds ago" } == 23)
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
