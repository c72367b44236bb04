import PullThrough
import Support
import Testing
import Upstream

/// Ranges of a large body that are fetched by themselves.
@Suite struct PullPlanRangeTests: PullPlanScript {
    private typealias Line = PullPlanLine

    private static let large = with(layer) {
        $0.fillLimit = 64 * mebi
        $0.firstByte = 500 * mebi
    }

    private static let standing = [
        Line(.start(), .ask(.init(0, from: 0, to: 1))),
        Line(.answered(total: 1000 * mebi), .begin(size: 1000 * mebi)),
        Line(.done, .waitForDemand(.seconds(600))),
    ]

    private static let parked = SteppedPlan.Step.waitForDemand(.seconds(600))

    @Test func fetchesRangesUntilHalfOfLargeBodyIsRequested() {
        var plan = play(Self.large, Self.standing)
        let range = 500 * Self.mebi..<600 * Self.mebi
        #expect(plan.handle(.wantsRange(range)) == [.fetchRange(range)])
        #expect(plan.handle(.wantsRange(range.dropFirst())).isEmpty, "it is being fetched")
        #expect(plan.step == Self.parked)
        let rest = 600 * Self.mebi..<1000 * Self.mebi
        #expect(plan.handle(.wantsRange(rest)).contains(.fetchRange(rest)))
        #expect(plan.step == .ask(.init(0)))
    }

    @Test func servesNewReaderRangeBeforeContinuingTransfer() {
        var plan = play(Self.large, Array(Self.standing.dropLast()))
        let range = 500 * Self.mebi..<501 * Self.mebi
        #expect(plan.handle(.wantsRange(range)) == [.fetchRange(range)])
        #expect(plan.next(.done) == Self.parked)
    }

    @Test func stopsARangeWithoutReadersAndResumesItForANewOne() {
        var plan = play(Self.large, Self.standing)
        let range = 500 * Self.mebi..<510 * Self.mebi
        let rest = 504 * Self.mebi..<510 * Self.mebi
        plan.handle(.wantsRange(range))
        plan.handle(.rangeReceived(range, end: rest.lowerBound))
        #expect(plan.handle(.readersChanged(count: 0)) == [.stopRange(range)])
        plan.handle(.readersChanged(count: 1))
        #expect(plan.handle(.wantsRange(rest)).isEmpty)
        #expect(plan.handle(.rangeEnded(range, hasFailed: false)) == [.fetchRange(rest)])
    }

    @Test func stopsARangeThatTheMainTransferHasReached() {
        var plan = play(Self.layer, reading())
        let range = 10 * Self.mebi..<20 * Self.mebi
        #expect(plan.handle(.wantsRange(range)) == [.fetchRange(range)])
        #expect(plan.handle(.received(SinkExtent(end: 9 * Self.mebi))).isEmpty)
        #expect(plan.handle(.received(SinkExtent(end: 10 * Self.mebi))) == [.stopRange(range)])
    }

    // MARK: bodies that cannot be stored

    @Test func unstorableBodyWaitsForAReaderOfTheWhole() {
        let refused = Self.standing.dropLast() + [Line(.refused, Self.parked)]
        var plan = play(Self.large, Array(refused))
        #expect(plan.handle(.wantsRange(100 * Self.mebi..<1000 * Self.mebi)).isEmpty)
        plan.handle(.wantsAll)
        #expect(plan.step == .ask(.init(0)))
        plan = play(Self.large, Array(refused))
        plan.handle(.readersChanged(count: 0))
        #expect(plan.step == .giveUp(.unwanted))
    }

    @Test func rangeOfAnUnstorableBodyReadsNothingFromItsStart() {
        let body = Self.with(Self.nodes(Self.layer)) { $0.firstCount = 10 }
        play(
            body,
            [
                Line(.start(), .askPeers()), Line(.offered(size: 1000, digest: nil), .begin(size: 1000)),
                Line(.refused, Self.parked),
            ])
    }

    @Test func unstorableModulePassesWhole() {
        play(
            Self.with(Self.large) { $0.isDigestNamed = false },
            [
                Line(.start(), .ask(.init(0))),
                Line(.answered(total: 1000 * Self.mebi, validator: "v"), .begin(size: 1000 * Self.mebi)),
                Line(.refused, .ask(.init(0, validator: "v"))),
            ])
    }

    @Test func windowIsFetchedAloneAndResumed() {
        let body = Self.with(Self.nodes(Self.layer)) {
            $0.size = 1000
            $0.window = 300..<700
        }
        play(
            body,
            [
                Line(.start(), .askPeers()), Line(.offered(size: 1000, digest: nil), .begin(size: 1000)),
                Line(.done, .fetchFromPeers), Line(.stopped(contiguousEnd: 400, gained: true), .askPeers()),
                Line(.notOffered(isLeased: false), .ask(.init(0, from: 400, to: 700))),
                // The server ignores ranges, and the sink skips the bytes before the window.
                Line(.answered(total: 1000), .read(400..<1000)), Line(.received(end: 500), .read(500..<1000)),
                Line(.failed(Self.cut), .ask(.init(0, from: 500, to: 700))),
                Line(.answered(offset: 500, total: 1000), .read(500..<1000)),
                Line(.received(end: 700), .finish(size: 700)),
            ])
    }

    @Test func windowTakesNoBytesOfAnotherBody() {
        let body = Self.with(Self.layer) {
            $0.size = 1000
            $0.window = 0..<700
            $0.fallsBack = [true, true]
        }
        for total in [200, nil] as [Int64?] {
            play(
                body,
                [
                    Line(.start(), .ask(.init(0, to: 700))),
                    Line(.answered(total: total), .ask(.init(1, to: 700))),
                ])
        }
    }

    // MARK: the main transfer

    @Test func aSmallerBodyIsFetchedWhole() {
        play(
            Self.with(Self.large) { $0.firstByte = Self.mebi },
            [
                Line(.start(), .ask(.init(0, from: 0, to: 1))),
                Line(.answered(total: 64 * Self.mebi), .ask(.init(0))),
                Line(.answered(total: 64 * Self.mebi), .begin(size: 64 * Self.mebi)),
                Line(.done, .read(0..<64 * Self.mebi)),
            ])
    }

    @Test func failedRangeFallsBackToSequentialDownload() {
        var plan = play(Self.large, Self.standing)
        let range = 500 * Self.mebi..<501 * Self.mebi
        plan.handle(.wantsRange(range))
        plan.handle(.rangeEnded(range, hasFailed: true))
        #expect(plan.step == .ask(.init(0)))
        #expect(plan.handle(.wantsRange(range)) == [.fetchRange(range)], "more may be asked for")
    }

    @Test func followingPeerTriggersFullDownload() {
        var plan = play(Self.large, Self.standing)
        plan.handle(.wantsAll)
        #expect(plan.step == .ask(.init(0)))
    }

    /// With `front` bytes received in a second.
    @Test(
        arguments: [
            (50, 100, true), (1_000_000, 500_000, true), (1_000_001, 500_000, false), (262_244, 100, true),
            (262_245, 100, false),
        ] as [(Int64, Int64, Bool)])
    func rangeNearDownloadPositionWaits(offset: Int64, front: Int64, waits: Bool) {
        let size = 1000 * Self.mebi
        var plan = play(
            Self.layer, reading() + [Line(.received(end: front), .read(front..<size), after: .seconds(1))])
        #expect(plan.handle(.wantsRange(offset..<size)).isEmpty == waits)
    }

    @Test func doesNotRefetchDownloadedRanges() {
        let size = 1000 * Self.mebi
        let far = 3 * Self.mebi
        let next = Line(.received(end: 2, present: far), .ask(.init(0, from: far)))
        play(Self.layer, reading() + [next])
        play(Self.layer, reading() + [Line(.received(end: 2, present: size), .finish(size: size))])
        play(Self.layer, reading() + [Line(.received(end: 2, present: 500), .read(2..<size))])
        play(Self.module, reading() + [Line(.received(end: 2, present: far), .read(2..<size))])
    }
}
