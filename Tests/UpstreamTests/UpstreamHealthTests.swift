import Testing
import Upstream

@Suite struct UpstreamHealthTests {
    /// Drives a health, and fires its timers. Times are in milliseconds.
    private struct Run {
        let origin = ContinuousClock.now
        var health = UpstreamHealth(UpstreamRetryPolicy())
        var time = 0
        var probes: [(id: Int, time: Int)] = []
        var measurements = 0

        var now: ContinuousClock.Instant { origin + .milliseconds(time) }

        mutating func send(_ event: UpstreamHealth.Event) {
            for effect in health.handle(event, now: now) {
                if case .probe(let id) = effect { probes.append((id, time)) } else { measurements += 1 }
            }
        }

        @discardableResult
        mutating func begin(_ role: UpstreamHealth.Role = .request(probedAfter: .seconds(10))) -> Int {
            let id = health.makeID()
            send(.began(id, role, since: now))
            return id
        }

        mutating func advance(to end: Int, while goesOn: (UpstreamHealth) -> Bool = { _ in true }) {
            while goesOn(health) {
                let next = health.nextTimer.map { Int((($0 - origin) / .milliseconds(1)).rounded(.up)) }
                guard let next, next <= end else {
                    time = end
                    return
                }
                time = next
                send(.timer)
            }
        }

        /// A request on a new connection.
        mutating func exchange(connecting: Int, waiting: Int) {
            let id = begin()
            send(.connecting(id, timeout: .seconds(5)))
            advance(to: time + connecting)
            send(.connected(id, isNew: true))
            advance(to: time + waiting)
            send(.ended(id, .answered(isTimed: true)))
            advance(to: time + 60_000)
        }

        /// Returns how long a client waits that begins now.
        mutating func timeUntilSilence() -> Int {
            let start = time
            begin(.client)
            advance(to: time + 60_000) { !$0.state.isSilent }
            return time - start
        }
    }

    private static let refused = UpstreamFailure.unreachable(upstream: "u", reason: "connection refused")

    /// The server's work does not count, and a far link gets twice its connect time.
    @Test(arguments: [(2, 1, 1000), (200, 100, 2400), (2, 9000, 2500), (1200, 600, 2500), (4000, 2000, 8000)])
    func silenceTakesAsLongAsTheLinkNeeds(connecting: Int, waiting: Int, timeout: Int) {
        var run = Run()
        run.exchange(connecting: connecting, waiting: waiting)
        #expect(run.timeUntilSilence() == timeout)
    }

    @Test func aServerThatAcceptsTheRequestGetsLonger() {
        var run = Run()
        run.exchange(connecting: 0, waiting: 1)
        run.send(.connected(run.begin(), isNew: false))
        #expect(run.timeUntilSilence() == 3500)
    }

    @Test func aHandshakeShowsAFarLinkBeforeItCountsAsSilent() {
        var run = Run()
        run.begin(.client)
        run.send(.connecting(run.begin(), timeout: .seconds(5)))
        run.advance(to: 2250)
        #expect(run.measurements == 1)
        run.send(.measured(roundTrip: .seconds(2)))
        run.advance(to: 6000)
        #expect(run.health.state == .unknown && !run.health.isOverdue)
    }

    @Test func aLinkThatDiesDuringASlowRequestIsNoticed() {
        var run = Run()
        run.exchange(connecting: 0, waiting: 1)
        let start = run.time
        run.begin(.client)
        run.advance(to: start + 600)
        run.send(.ended(run.probes[0].id, .answered(isTimed: false)))
        run.advance(to: start + 15_000) { !$0.state.isSilent }
        #expect(run.time - start == 3100)
    }

    @Test func aDownloadExcusesTheSilence() {
        var run = Run()
        run.begin(.client)
        for second in 1...10 {
            run.advance(to: second * 1000)
            run.send(.bytes(at: run.now))
        }
        #expect(run.health.state == .unknown)
    }

    @Test func aSilenceIsProbedOnlyWhileClientsDependOnIt() {
        var run = Run()
        run.send(.doubted(delay: .zero))
        run.advance(to: 100_000)
        run.send(.silenceUsed)
        run.advance(to: 219_000)
        #expect(run.health.state == .silent)
        run.advance(to: 400_000)
        #expect(run.health.state == .unknown && run.health.nextTimer == nil)
        #expect(run.probes.map(\.time) == Array(stride(from: 0, to: 220_000, by: 3000)))
    }

    @Test(arguments: [(0, 250), (1200, 2400)])
    func aNeighborsDoubtLeavesTimeForAProbe(connecting: Int, delay: Int) {
        var run = Run()
        run.exchange(connecting: connecting, waiting: 1)
        let start = run.time
        run.send(.doubted(delay: .milliseconds(250)))
        run.advance(to: start + 10_000) { !$0.state.isSilent }
        #expect(run.time - start == delay)
        run.send(.ended(run.probes[0].id, .answered(isTimed: false)))
        #expect(run.health.state == .up && run.health.lastRecovery == run.now)
    }

    @Test func failedProbesPauseTheRequestsForLongerEachTime() {
        var run = Run()
        for _ in 0..<3 { run.send(.ended(run.begin(), .failed(Self.refused))) }
        #expect(run.health.state == .suspect && run.probes.count == 1)
        for pause in [1000, 2000, 2000] {
            let start = run.time
            run.send(.ended(run.probes[run.probes.count - 1].id, .failed(Self.refused)))
            run.advance(to: start + 10_000) { !$0.admitsRequests }
            #expect(run.time - start == pause)
            run.send(.probeWanted)
        }
        #expect(run.health.state == .down(isSilent: false) && run.health.outageStart == run.origin)
        run.advance(to: 100_000)
        #expect(
            run.health.hasFailed(since: run.origin)
                && !run.health.wasUnreachable(since: run.now - .seconds(60)))
    }

    @Test func aProbeThatAnAnswerHasOvertakenProvesNothing() {
        var run = Run()
        run.send(.probeWanted)
        run.exchange(connecting: 1, waiting: 1)
        run.send(.ended(run.probes[0].id, .failed(Self.refused)))
        #expect(run.health.state == .up)
    }

    @Test func aConnectionCheckSharesTheDeadlineOfItsCauseAndMarksNothingAsDown() {
        var run = Run()
        run.advance(to: 1000)
        run.send(.connectionCheckWanted(since: run.origin))
        run.send(.connecting(run.probes[0].id, timeout: .seconds(5)))
        run.advance(to: 10_000) { !$0.isOverdue }
        #expect(run.time == 4000)
        run.send(
            .ended(run.probes[0].id, .failed(.timeout(upstream: "u", phase: .connecting, after: .seconds(5))))
        )
        #expect(run.health.isOverdue && run.health.state == .unknown && !run.health.isUsed)
    }
}
