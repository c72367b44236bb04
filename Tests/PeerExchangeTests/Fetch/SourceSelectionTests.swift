import FetchPlanning
import Gossip
import Testing

/// Whom a body is taken from: what happens on the left, what follows on the right.
@Suite("Choosing where a body comes from") struct SourceSelectionTests {
    private typealias Line = (SourceSelection.Event, SourceSelection.Step)

    private static let start = ContinuousClock.now
    private let near: [NodeID]
    private let far: [NodeID]

    init() throws {
        let nodes = try (0..<6).map { number in
            try #require(NodeID(bytes: [UInt8](repeating: UInt8(number), count: 32)))
        }
        (near, far) = (Array(nodes.prefix(3)), Array(nodes.suffix(3)))
    }

    private let upstream = SourceEstimate(.server("registry.test"), .upstream)
    private let asking: [Line] = [(.start, .askOwners(suspecting: nil))]
    private let lease = SourceSelection.Event.owners(.granted(.seconds(3)))

    private func estimate(_ node: NodeID, place: Int? = nil) -> SourceEstimate {
        SourceEstimate(.member(node), near.contains(node) ? .neighbor : .otherZone, place: place)
    }

    private func play(
        holders: [NodeID], localZoneFailed: Bool = false, spansZones: Bool = false, each: Duration = .zero,
        _ lines: [Line], location: SourceLocation = #_sourceLocation
    ) {
        let ranked = SourceRanking().rank(holders.map { estimate($0) } + [upstream], for: 1 << 20)
        play(
            SourceSelection(
                ranked: ranked, zone: Set(near), skipsLocalZone: localZoneFailed, spansZones: spansZones),
            each: each, lines, location: location)
    }

    /// - Parameter each: the time between two lines.
    private func play(
        _ plan: SourceSelection, each: Duration = .zero, _ lines: [Line],
        location: SourceLocation = #_sourceLocation
    ) {
        var plan = plan
        var now = Self.start
        for (number, line) in lines.enumerated() {
            let step = plan.next(line.0, now: now)
            #expect(step == line.1, "line \(number + 1)", sourceLocation: location)
            guard step == line.1 else { return }
            now += each
        }
    }

    @Test func usesOnlyNearHoldersWhenAvailable() {
        play(holders: [far[0], near[1], near[0]], [(.start, .find([near[1], near[0]]))])
    }

    @Test func fetchesFromOtherZoneUnderLeaseWithUpstreamFallback() {
        for found in [SourceSelection.Event.notFound(), .denied] {
            play(
                holders: [near[0], far[0], far[1]],
                [
                    (.start, .find([near[0]])), (found, .askOwners(suspecting: nil)),
                    (.owners(.granted(.seconds(3))), .find([far[0], far[1]])), (found, .upstream),
                ])
        }
    }

    @Test func fetchesUpstreamUnderLeaseUnlessOwnersAreUnreachable() {
        for lease in [OwnerResponse.Lease.granted(.seconds(3)), .unreachable] {
            play(holders: [], [(.start, .askOwners(suspecting: nil)), (.owners(lease), .upstream)])
        }
    }

    @Test func followsLeaseHolderWhenLeaseIsDenied() {
        let cached = SourceSelection.Event.owners(.leased(by: near[0]), others: [near[0], near[1], far[0]])
        play(
            holders: [far[0]],
            [
                (.start, .askOwners(suspecting: nil)), (cached, .find([near[0], near[1]])),
                // It has nothing to show yet, and then does not answer.
                (.notFound(), .wait(.milliseconds(30))), (.done, .askOwners(suspecting: nil)),
                (cached, .find([near[0], near[1]])),
                (.notFound(silent: [near[0]]), .wait(.milliseconds(30))),
                (.done, .askOwners(suspecting: near[0])),
                (.owners(.granted(.seconds(3))), .find([far[0]])),
            ])
    }

    @Test func stopsWaitingForMemberWithoutProgress() {
        let cached = SourceSelection.Event.owners(.leased(by: near[0]), others: [near[0]])
        let lines: [Line] = [(.start, .askOwners(suspecting: nil)), (cached, .find([near[0]]))]
        play(holders: [], lines + [(.denied, .upstream)])
        play(holders: [], each: .seconds(5), lines + [(.notFound(), .upstream)])
        play(holders: [far[0]], each: .seconds(5), lines + [(.notFound(), .find([far[0]]))])
    }

    @Test func fallsBackToFartherHolders() {
        let holding = [near[0], near[1]]
        play(
            holders: [near[0], far[0]], localZoneFailed: true,
            [
                (.start, .askOwners(suspecting: nil)),
                (.owners(.leased(by: near[1]), others: holding), .find([near[1]])),
                (.denied, .find([far[0]])),
            ])
    }

    @Test func asksOtherZonesTogetherUnlessTheyAreOrdered() {
        play(holders: far, asking + [(lease, .find(far)), (.notFound(), .upstream)])
        let ranked = [
            estimate(far[0], place: 1), estimate(far[2], place: 1), estimate(far[1], place: 2), upstream,
        ]
        play(
            SourceSelection(ranked: ranked, zone: Set(near)),
            asking + [
                (lease, .find([far[0], far[2]])), (.notFound(silent: [far[0], far[2]]), .find([far[1]])),
                (.notFound(), .upstream),
            ])
    }

    @Test func fallsBackToUpstreamEarlyWhenZonesAreUnreachable() {
        let holders = near + far
        let ordered = holders.enumerated().map { SourceEstimate(.member($1), .otherZone, place: $0 + 1) }
        play(
            SourceSelection(ranked: ordered, zone: []),
            asking + [(lease, .find([holders[0]]))]
                + (0..<3).map { (.notFound(silent: [holders[$0]]), .find([holders[$0 + 1]])) }
                + [(.notFound(silent: [holders[3]]), .upstream)])
        let together = SourceSelection(
            ranked: holders.map { SourceEstimate(.member($0), .otherZone) }, zone: [])
        let first = asking + [(lease, .find(holders))]
        play(together, first + [(.notFound(silent: Array(holders.prefix(4))), .upstream)])
        play(together, first + [(.notFound(), .find(Array(holders.suffix(2)))), (.notFound(), .upstream)])
    }

    @Test func passesHoldersThatRankBehindAServer() {
        let (neighbor, remote) = (estimate(near[0]), estimate(far[0]))
        let rows: [(ranked: [SourceEstimate], passes: Bool, lines: [Line])] = [
            ([remote, upstream], false, asking + [(lease, .find([far[0]]))]),
            ([upstream, remote], true, asking + [(lease, .upstream)]),
            (
                [upstream, neighbor], true,
                asking + [(.owners(.granted(.seconds(3)), others: [near[0]]), .upstream)]
            ),
            (
                [neighbor, upstream, remote], true,
                [(.start, .find([near[0]])), (.notFound(), .askOwners(suspecting: nil)), (lease, .upstream)]
            ),
            (
                [remote, neighbor, upstream], false,
                asking + [
                    (lease, .find([far[0]])), (.notFound(), .find([near[0]])), (.notFound(), .upstream),
                ]
            ),
        ]
        for row in rows {
            let plan = SourceSelection(ranked: row.ranked, zone: Set(near))
            #expect(plan.passesHolders == row.passes)
            play(plan, row.lines)
        }
    }

    @Test func onlyTheHolderOfTheLeaseAsksOtherZones() {
        play(holders: [], spansZones: true, asking + [(lease, .askZones), (.zones([]), .upstream)])
        play(holders: [], spansZones: true, asking + [(.owners(.unreachable), .upstream)])
    }

    @Test func waitsBrieflyForTheFirstBytesOfAnotherZone() {
        let zones = SourceSelection.Event.zones([.init(far[1]), .init(far[0])])
        let first = asking + [(lease, .askZones), (zones, .find([far[1]]))]
        let waiting: [Line] = [(.notFound(), .wait(.milliseconds(30))), (.done, .askZones)]
        play(holders: [], spansZones: true, first + waiting + [(zones, .find([far[1]]))])
        play(holders: [], spansZones: true, each: .seconds(1), first + waiting + [(zones, .upstream)])
        for end in [SourceSelection.Event.denied, .notFound(silent: [far[1]])] {
            play(holders: [], spansZones: true, first + [(end, .askZones), (zones, .find([far[0]]))])
        }
        // A zone that has released its place gets one more request, because it may have finished.
        let released = SourceSelection.Event.zones([.init(far[1], isActive: false)])
        play(
            holders: [], spansZones: true,
            first + waiting + [(released, .find([far[1]])), (.notFound(), .askZones), (released, .upstream)])
    }

    @Test func onlyAZoneOnThePathPrecedesTheHolders() {
        let zones = SourceSelection.Event.zones([.init(far[1], precedesHolders: true), .init(far[2])])
        play(
            holders: [far[0]], spansZones: true,
            asking + [
                (lease, .askZones), (zones, .find([far[1]])), (.denied, .askZones), (zones, .find([far[0]])),
                (.notFound(), .askZones), (zones, .find([far[2]])), (.denied, .askZones), (zones, .upstream),
            ])
    }

    @Test func prefersPreviousLeaseHolderAndOwnerReportedNearHolders() {
        let cached = SourceSelection.Event.owners(.leased(by: near[0]), others: [near[0]])
        play(
            holders: [far[0]],
            [
                (.start, .askOwners(suspecting: nil)), (cached, .find([near[0]])),
                (.notFound(), .wait(.milliseconds(30))), (.done, .askOwners(suspecting: nil)),
                (.owners(.granted(.seconds(3)), others: [far[0], near[1]]), .find([near[0], near[1]])),
                (.notFound(), .find([far[0]])),
            ])
        play(
            holders: [],
            [
                (.start, .askOwners(suspecting: nil)),
                (.owners(.granted(.seconds(3)), others: [near[1]]), .find([near[1]])), (.denied, .upstream),
            ])
    }

    @Test func stopsFollowingAfterTwoLeaseHoldersFail() {
        func cached(_ node: Int) -> SourceSelection.Event {
            .owners(.leased(by: near[node]), others: [near[node]])
        }
        let waiting: [Line] = [(.notFound(), .wait(.milliseconds(30))), (.done, .askOwners(suspecting: nil))]
        play(
            holders: [],
            [(.start, .askOwners(suspecting: nil)), (cached(0), .find([near[0]]))] + waiting
                + [(cached(1), .find([near[1]]))] + waiting
                + [(cached(2), .find([near[1], near[2]])), (.notFound(), .upstream)])
    }

    // MARK: crowds

    private func crowd(_ count: UInt8) -> (plan: SourceSelection, holder: NodeID, followers: [NodeID]) {
        let followers = (0..<count).compactMap { NodeID(bytes: [UInt8](repeating: 100 + $0, count: 32)) }
        return (SourceSelection(ranked: [], zone: Set(near + followers), isRelayed: true), near[0], followers)
    }

    @Test func leaseHolderIsReserveBehindFirstNamedFollowers() {
        let (plan, holder, followers) = crowd(4)
        let asked = SourceSelection.Step.find([followers[0], followers[1], holder, followers[2]])
        play(
            plan,
            asking + [
                (.owners(.leased(by: holder), others: [holder] + followers.prefix(3)), asked),
                (.notFound(), .wait(.milliseconds(30))), (.done, .askOwners(suspecting: nil)),
                (.owners(.leased(by: holder), others: [holder] + followers), asked),
            ])
    }

    @Test func crowdAsksLeaseHolderOnlyIfFollowersAreNotWaiting() {
        let (plan, holder, followers) = crowd(7)
        let named: Line = (.owners(.leased(by: holder), others: [holder] + followers), .find(followers))
        play(plan, asking + [named, (.notFound(), .find([holder]))])
        play(plan, each: .seconds(1), asking + [named, (.denied, .find([holder]))])
        play(plan, each: .seconds(1), asking + [named, (.notFound(), .wait(.milliseconds(250)))])
        play(
            plan, each: .seconds(5),
            asking + [named, (.notFound(), .find([holder])), (.notFound(), .upstream)])
    }
}
