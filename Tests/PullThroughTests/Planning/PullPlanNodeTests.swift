import PullThrough
import Support
import Testing
import Upstream

/// When other nodes are asked for a body, and what may follow their bytes.
@Suite struct PullPlanNodeTests: PullPlanScript {
    private typealias Line = PullPlanLine

    @Test func triesPeersBeforeSources() {
        play(
            Self.nodes(Self.module),
            [
                Line(.start(), .askPeers()), Line(.offered(size: 1000, digest: nil), .begin(size: 1000)),
                Line(.done, .fetchFromPeers),
                Line(.stopped(contiguousEnd: 1000, gained: true), .finish(size: 1000)),
            ])
        play(
            Self.nodes(Self.module),
            [Line(.start(), .askPeers()), Line(.notOffered(isLeased: true), .ask(.init(0)))])
    }

    @Test func sourceResumesLayerButComparesModuleAfterPeers() {
        let taken = [
            Line(.start(), .askPeers()), Line(.offered(size: 1000, digest: nil), .begin(size: 1000)),
            Line(.done, .fetchFromPeers),
        ]
        play(
            Self.nodes(Self.layer),
            taken + [
                Line(.stopped(contiguousEnd: 300, gained: true), .askPeers()),
                Line(.notOffered(isLeased: true), .ask(.init(0, from: 300))),
                Line(.answered(offset: 300, total: 1000), .read(300..<1000)),
            ])
        play(
            Self.nodes(Self.module),
            taken + [
                // Nobody knows of which zip these bytes are.
                Line(.stopped(contiguousEnd: 300, gained: true), .askPeers()),
                Line(.offered(size: 1000, digest: nil), .ask(.init(0))),
                Line(.answered(total: 1000), .compare(upTo: 300)),
                Line(.differs, .giveUp(.contradicted(by: 0, at: 300))),
            ])
    }

    @Test func anotherPeerResumesModuleOnlyForIdenticalZip() {
        let (one, other) = (Self.digest("one"), Self.digest("other"))
        let taken = [
            Line(.start(), .askPeers()), Line(.offered(size: 1000, digest: one), .begin(size: 1000)),
            Line(.done, .fetchFromPeers), Line(.stopped(contiguousEnd: 300, gained: true), .askPeers()),
        ]
        play(Self.nodes(Self.module), taken + [Line(.offered(size: 1000, digest: one), .fetchFromPeers)])
        play(Self.nodes(Self.module), taken + [Line(.offered(size: 1000, digest: other), .ask(.init(0)))])
        play(
            Self.nodes(Self.layer),
            taken + [Line(.offered(size: 1001, digest: one), .ask(.init(0, from: 300)))])
    }

    @Test func fallsBackToOtherZonesThenSources() {
        func again(_ localZoneFailed: Bool) -> [Line] {
            [
                Line(.stopped(contiguousEnd: 0, gained: false), .askPeers(localZoneFailed: localZoneFailed)),
                Line(.offered(size: 9, digest: nil, isLeased: localZoneFailed), .fetchFromPeers),
            ]
        }
        let first = [
            Line(.start(), .askPeers()), Line(.offered(size: 9, digest: nil), .begin(size: 9)),
            Line(.done, .fetchFromPeers),
        ]
        #expect(!play(Self.nodes(Self.layer), first + again(false)).plan.isFed)
        #expect(play(Self.nodes(Self.layer), first + again(false) + again(true)).plan.isFed)
        play(
            Self.nodes(Self.layer),
            first + again(false) + again(true) + again(true) + [
                Line(.stopped(contiguousEnd: 0, gained: false), .ask(.init(0)))
            ])
    }

    @Test func retriesPeersForLayerAfterSourceDisconnects() {
        let size = 1000 * Self.mebi
        let lines =
            [Line(.start(), .askPeers()), Line(.notOffered(isLeased: true), .ask(.init(0)))]
            + reading().dropFirst()
        play(
            Self.nodes(Self.layer),
            lines + [
                Line(.failed(Self.cut), .askPeers()),
                Line(.offered(size: size, digest: nil), .fetchFromPeers),
            ])
        play(Self.nodes(Self.module), lines + [Line(.failed(Self.cut), .ask(.init(0)))])
    }

    /// Three nodes of a site wait for its line. Two of them are not to fetch what the third one does.
    @Test func triesPeersFirstAfterNetworkRecovers() {
        let size = 1000 * Self.mebi
        let unreachable = UpstreamFailure.unreachable(upstream: "a", reason: "no route to host")
        let ask = SteppedPlan.Step.ask(.init(0, from: 1))
        let lines =
            [Line(.start(), .askPeers()), Line(.notOffered(isLeased: true), .ask(.init(0)))]
            + reading().dropFirst() + [
                Line(.failed(Self.cut), .askPeers()), Line(.notOffered(isLeased: true), ask),
                Line(.failed(unreachable), .wait(.seconds(3))), Line(.done, .askPeers(), after: .seconds(3)),
            ]
        let answered = SteppedPlan.Outcome.answered(offset: 1, total: size)
        play(
            Self.nodes(Self.layer), pauses: [.seconds(3)],
            lines + [Line(.notOffered(isLeased: true), ask), Line(answered, .read(1..<size))])
        // Whoever has no lease asks for one before it goes on.
        play(
            Self.nodes(Self.layer), pauses: [.seconds(3)],
            lines + [
                Line(.notOffered(isLeased: false), ask), Line(answered, .askPeers()),
                Line(.notOffered(isLeased: false), ask), Line(answered, .read(1..<size)),
            ])
    }

    /// The node that fetches for all waits for the line, and those who follow it give up just when that is back.
    @Test func failedFollowerRetriesPeersBeforeFetchingAlone() {
        let size = 1000 * Self.mebi
        let offered = Line(.offered(size: size, digest: nil), .fetchFromPeers)
        func inVain(_ step: SteppedPlan.Step) -> Line {
            Line(.stopped(contiguousEnd: 1, gained: false), step)
        }
        let ask = SteppedPlan.Step.ask(.init(0, from: 1))
        let answered = SteppedPlan.Outcome.answered(offset: 1, total: size)
        let lines = [
            Line(.start(), .askPeers()), Line(.offered(size: size, digest: nil), .begin(size: size)),
            Line(.done, .fetchFromPeers), Line(.stopped(contiguousEnd: 1, gained: true), .askPeers()),
            offered, inVain(.askPeers()), offered, inVain(.askPeers(localZoneFailed: true)),
            offered, inVain(.askPeers(localZoneFailed: true)), offered, inVain(ask),
            Line(answered, .askPeers()), offered,
        ]
        play(
            Self.nodes(Self.layer),
            lines + [Line(.stopped(contiguousEnd: size, gained: true), .finish(size: size))])
        // It is stuck.
        play(
            Self.nodes(Self.layer),
            lines + [
                inVain(.askPeers(localZoneFailed: true)), offered, inVain(ask),
                Line(answered, .read(1..<size)),
            ])
    }

    @Test func followsOtherNodeAfterEarlyLeaseLoss() {
        let size = 1000 * Self.mebi
        let lines =
            [Line(.start(), .askPeers()), Line(.notOffered(isLeased: true), .ask(.init(0)))]
            + reading().dropFirst()
        let lost = SteppedPlan.Outcome.received(end: 2, lostLease: true)
        play(Self.nodes(Self.layer), lines + [Line(lost, .askPeers())])
        play(Self.nodes(Self.layer), lines + [Line(lost, .read(2..<size), after: .seconds(6))])
        play(Self.nodes(Self.module), lines + [Line(lost, .read(2..<size))])
    }
}
