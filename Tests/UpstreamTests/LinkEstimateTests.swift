import Testing

@testable import Upstream

@Suite struct LinkEstimateTests {
    private let start = ContinuousClock.now

    @Test(arguments: [(50, false, 7), (700, false, 7), (1500, true, 14), (4000, true, 28), (60000, true, 56)])
    func scalesTimeouts(milliseconds: Int, isSlow: Bool, deadSeconds: Int) {
        var estimate = LinkEstimate()
        estimate.record(roundTrip: .milliseconds(milliseconds), now: start)
        #expect(estimate.isSlow(for: .seconds(5), now: start) == isSlow)
        #expect(estimate.deadConnectionTimeout(atLeast: .seconds(7), now: start) == .seconds(deadSeconds))
    }

    @Test func keepsPeakForAWhile() {
        var estimate = LinkEstimate()
        estimate.record(roundTrip: .seconds(4), now: start)
        estimate.record(roundTrip: .seconds(1), now: start + .seconds(29))
        #expect(estimate.roundTrip(now: start + .seconds(29)) == .seconds(4))
        estimate.record(roundTrip: .seconds(1), now: start + .seconds(30))
        #expect(estimate.roundTrip(now: start + .seconds(149)) == .seconds(1))
        #expect(estimate.roundTrip(now: start + .seconds(150)) == nil)
    }

    @Test(arguments: [(0, 2, true), (0, 3, false), (4, 8, true), (4, 9, false)])
    func isReceivingForTwoRoundTrips(roundTrip: Int, silence: Int, isReceiving: Bool) {
        var estimate = LinkEstimate()
        #expect(!estimate.isReceiving(now: start))
        estimate.record(roundTrip: .seconds(roundTrip), now: start)
        #expect(estimate.isReceiving(now: start + .seconds(silence)) == isReceiving)
    }
}
