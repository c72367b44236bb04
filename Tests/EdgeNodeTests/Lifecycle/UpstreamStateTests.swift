import Testing
import Upstream

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeConfig
@testable import NodeRuntime

@Suite("Upstream status")
struct UpstreamStateTests {
    private static let now = ContinuousClock.now

    private static func health(
        _ state: UpstreamPool.Health.State, answered age: Duration?, failure: String? = nil
    ) -> UpstreamPool.Health {
        UpstreamPool.Health(
            upstream: "proxy", state: state, lastFailure: failure, lastAnswer: age.map { now - $0 })
    }

    @Test(arguments: [
        (nil, "not asked yet"),
        (health(.up, answered: nil), "no response yet"),
        (health(.up, answered: .seconds(20), failure: "it did not answer"), ""),
        (health(.up, answered: .seconds(7300)), "last response 2 h ago"),
        (
            health(.backingOff, answered: .seconds(7300), failure: "it did not answer"),
            "it did not answer"
        ),
    ])
    func showsAgeOfStaleUpstreamState(upstream: UpstreamPool.Health?, words: String) {
        #expect(ActiveUpstreams.detail(of: upstream, now: Self.now) == words)
    }
}
