import FetchPlanning
import PeerExchange
import ServerTesting
import Testing

@testable import DeltaTransfer

@Suite struct SenderLinkTests {
    private let clock = ManualClock()
    private let meter: SourceMeter
    private let link: SenderLink

    init() {
        meter = SourceMeter(clock: clock)
        link = SenderLink(to: "parent", meter: meter, clock: clock)
    }

    /// Receives bytes for a second, at these rates in bytes per second.
    private func receive(plain: Int, delta: Int = 0) {
        let request = plain > 0 ? meter.begin(at: .server("parent")) : nil
        for _ in 0..<50 {
            clock.advance(by: .milliseconds(20))
            request?.received(plain / 50)
            link.record(delta / 50)
        }
    }

    /// Returns nil if the link is probed.
    private func knownNeedOfPacing() async -> Bool? {
        try? await link.needsPacing(isNearby: { false }, probe: { throw CancellationError() })
    }

    @Test func plainBytesAndDeltasMeasureAServerTogether() throws {
        let start = clock.now
        receive(plain: 2_000_000, delta: 500_000)
        #expect(abs(try #require(link.rate(since: start)) - 2.5e6) < 1)
        #expect(abs(try #require(meter.measurement(of: .server("parent"))).rate - 2.5e6) < 1)
        #expect(link.rate(since: clock.now + .seconds(1)) == nil)
    }

    @Test func aDeltaAloneMeasuresNothing() {
        let start = clock.now
        receive(plain: 0, delta: 500_000)
        #expect(link.rate(since: start) == nil && meter.servers.isEmpty)
    }

    @Test func aRecentRateReplacesTheProbe() async {
        let use = SenderLink.Use(link, size: 20 << 20)
        defer { withExtendedLifetime(use) {} }
        receive(plain: 2_500_000)
        #expect(await knownNeedOfPacing() == false)
        clock.advance(by: .seconds(10))
        #expect(await knownNeedOfPacing() == nil)
        receive(plain: 10_000_000)
        #expect(await knownNeedOfPacing() == true)
    }

    @Test func aFastRateEndsWithItsPull() async {
        receive(plain: 10_000_000)
        _ = SenderLink.Use(link, size: 1)
        let use = SenderLink.Use(link, size: 20 << 20)
        defer { withExtendedLifetime(use) {} }
        #expect(await knownNeedOfPacing() == nil)
    }
}
