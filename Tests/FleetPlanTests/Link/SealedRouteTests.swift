import Testing
import Upstream

@testable import FleetPlan

/// Which uplinks a node behind a regional parent uses. The interval is 30 seconds.
@Suite struct SealedRouteTests {
    private static let region = Upstream(
        base: UpstreamURL(origin: UpstreamOrigin(scheme: .https, host: "region.test")), trafficSource: .parent
    )
    private static let office = Upstream(
        base: UpstreamURL(origin: UpstreamOrigin(scheme: .https, host: "hq.test")))

    private let relayed = Uplink.sealed(Self.region)
    private let direct = Uplink.sealed(Self.office)
    private let plain = Uplink.parent(Self.region)

    private func link(failing failure: UplinkFailure?) -> SimulatedLink {
        var link = SimulatedLink([relayed])
        link.view.fallbackUplinks = [direct]
        link.reportFailures[relayed] = failure
        link.run(seconds: 600)
        return link
    }

    @Test func aWorkingParentIsTheOnlyRoute() {
        let link = link(failing: nil)
        #expect(link.plan.status.uplinks == [relayed])
        #expect(link.times(of: .report).count == 1 && link.times(of: .pollNames).count <= 1)
    }

    @Test func theDirectRouteStandsInDuringAnOutage() {
        var link = link(failing: .unreachable("refused"))
        #expect(
            link.plan.status.uplinks == [relayed, direct] && link.plan.status.contacts[direct] == .accepted)
        link.reportFailures = [:]
        link.run(seconds: 61)
        #expect(link.plan.status.uplinks == [relayed])
    }

    @Test func anOlderParentGetsPlainReportsUntilItIsUpgraded() {
        var link = link(failing: .unknownPath("405"))
        #expect(link.plan.status.uplinks == [relayed, plain, direct] && link.problems.isEmpty)
        link.reportFailures = [:]
        link.run(seconds: 121)
        #expect(link.plan.status.uplinks == [relayed])
    }

    @Test func aRemovedNodeTriesNoOtherRoute() {
        #expect(link(failing: .unauthorized("401")).plan.status.uplinks == [relayed])
    }
}
