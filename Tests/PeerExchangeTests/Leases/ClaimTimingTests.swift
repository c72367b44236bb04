import FetchPlanning
import Testing

@Suite struct ClaimTimingTests {
    private func timing(_ size: Int64?, rate: Double?, owner: Int, isContested: Bool = false) -> ClaimTiming {
        ClaimTiming(
            missing: size, upstream: SourceEstimate(.server("registry.test"), .upstream, rate: rate),
            owner: .milliseconds(owner), zones: [.milliseconds(owner), .milliseconds(40), .seconds(1)],
            isContested: isContested)
    }

    @Test(arguments: [1 << 20, 10 << 20, 1 << 30] as [Int64], [125_000, 2.5e6, 1e8])
    func aLonePullWaitsATenthOfItsTimeAtMost(size: Int64, rate: Double) {
        for owner in [0, 10, 100, 600] {
            let timing = timing(size, rate: rate, owner: owner)
            guard timing.waits else { continue }
            let budget = min(Duration.seconds(Double(size) / rate / 10), .milliseconds(500))
            #expect(timing.window + .milliseconds(owner) <= budget + .milliseconds(1))
        }
    }

    @Test func aFarOwnerIsWaitedForOnlyWhileZonesShareBodies() {
        #expect(timing(5 << 20, rate: nil, owner: 100).waits)
        #expect(!timing(5 << 20, rate: nil, owner: 300).waits)
        #expect(!timing(nil, rate: 1e8, owner: 150).waits)
        #expect(timing(5 << 20, rate: nil, owner: 300, isContested: true).waits)
    }
}
