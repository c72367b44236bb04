import Testing
import Upstream

@Suite struct ResponsivenessTests {
    private let start = ContinuousClock.now

    @Test(
        arguments: [
            ([], 2500), ([5], 1000), ([200], 1600), ([600], 3000), ([5, 300], 2400), ([300, 100], 2000),
        ] as [([Int], Int)])
    func waitsForAFewRoundTrips(responseTimes: [Int], timeout: Int) {
        var state = Responsiveness()
        for time in responseTimes { state.answered(after: .milliseconds(time), now: start) }
        #expect(state.timeout(UpstreamRetryPolicy(), atMost: .seconds(3)) == .milliseconds(timeout))
    }

    @Test func aSilenceEndsWithAResponseOrIsForgotten() {
        var state = Responsiveness()
        state.presumeSilent(from: start + .seconds(1))
        #expect(!state.isSilent(now: start) && state.needsProbes(now: start))
        #expect(state.isSilent(now: start + .seconds(1)))
        let end = start + .seconds(1) + Responsiveness.memory
        #expect(!state.isSilent(now: end) && !state.needsProbes(now: end))
        state.answered(after: nil, now: start + .seconds(2))
        #expect(!state.isSilent(now: start + .seconds(2)) && !state.needsProbes(now: start + .seconds(2)))
    }

    @Test func aNoticeDoesNotInterruptAKnownSilence() {
        var state = Responsiveness()
        state.presumeSilent(from: start)
        state.presumeSilent(from: start + .seconds(5))
        #expect(state.isSilent(now: start + .seconds(4)))
        #expect(state.isSilent(now: start + .seconds(4) + Responsiveness.memory))
    }

    @Test func aFailureCountsUnlessAnotherRequestWasAnsweredMeanwhile() {
        var state = Responsiveness()
        state.answered(after: nil, now: start + .seconds(1))
        state.failed(since: start)
        #expect(state.lastFailure == nil)
        state.failed(since: start + .seconds(2))
        #expect(state.lastFailure == start + .seconds(2))
        state.answered(after: nil, now: start + .seconds(3))
        #expect(state.lastFailure == nil)
    }
}
