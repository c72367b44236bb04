import Gossip
import PeerExchange
import Testing

@Suite("Timeouts of calls") struct CallTimesTests {
    private static let timeout = CallTimeout(silence: .seconds(3), inAll: .seconds(60))
    private static let working = timeout.allowingWork(for: .seconds(15))

    private func time(_ milliseconds: Int) -> GossipTime { GossipTime() + .milliseconds(milliseconds) }

    @Test func smallRepliesExtendOnlyCallsThatAllowWork() {
        var times = CallTimes()
        times.noteReceived(isLarge: false, now: time(2000))
        #expect(times.deadline(Self.timeout, begun: time(0)) == time(3000))
        #expect(times.deadline(Self.working, begun: time(0)) == time(5000))
        times.noteReceived(isLarge: false, now: time(14_000))
        #expect(times.deadline(Self.working, begun: time(0)) == time(15_000))
        times.noteReceived(isLarge: true, now: time(59_000))
        #expect(times.deadline(Self.timeout, begun: time(0)) == time(60_000))
    }

    @Test func pingsOncePerSilence() {
        var times = CallTimes()
        #expect(times.pingTime(Self.timeout, begun: time(0)) == nil)
        #expect(times.pingTime(Self.working, begun: time(0)) == time(1000))
        times.notePing()
        #expect(times.pingTime(Self.working, begun: time(0)) == nil)
        #expect(times.deadline(Self.working, begun: time(0)) == time(3000))
        times.noteReceived(isLarge: false, now: time(1100))
        #expect(times.pingTime(Self.working, begun: time(0)) == time(2100))
    }

    @Test(arguments: [(700, 700), (10_000, 500)])
    func runningTimeSkipsLatenessOnlyOfVeryLateTimer(elapsed: Int, running: Int) {
        var clock = RunningTime()
        let first = clock.schedule(time(3000), now: time(0))
        let second = clock.schedule(time(600), now: time(0))
        #expect(first == time(500) && second == nil)
        let now = clock.now(at: time(elapsed))
        let next = clock.schedule(now + .milliseconds(100), now: now)
        #expect(now == time(running) && next == time(elapsed + 100))
    }
}
