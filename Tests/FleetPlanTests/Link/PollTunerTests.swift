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
