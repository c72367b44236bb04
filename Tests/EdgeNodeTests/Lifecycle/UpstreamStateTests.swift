import Testing
import Upstream

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeConfig
@testable import NodeRuntime

@Suite("Upstream status")
struct UpstreamStateTests {
    private static let now = ContinuousClock.now

    private static func health(answered age: Duration?, isSilent: Bool = false) -> UpstreamHealth {
        var health = UpstreamHealth(UpstreamRetryPolicy())
        if let age {
            _ = health.handle(.began(0, .probe, since: now - age), now: now - age)
            _ = health.handle(.ended(0, .answered(isTimed: false)), now: now - age)
        }
        if isSilent { _ = health.handle(.doubted(delay: .zero), now: now) }
        return health
    }

    @Test(arguments: [
        (nil, "not asked yet"),
        (health(answered: nil), "no response yet"),
        (health(answered: .seconds(20)), ""),
        (health(answered: .seconds(7300)), "last response 2 h ago"),
        (health(answered: .seconds(7300), isSilent: true), "it has stopped responding"),
    ])
    func showsAgeOfStaleUpstreamState(upstream: UpstreamHealth?, words: String) {
        #expect(ActiveUpstreams.detail(of: upstream, now: Self.now) == words)
    }
}
