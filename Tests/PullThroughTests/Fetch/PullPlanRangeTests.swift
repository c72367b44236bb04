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

    @Test func fetchesRangesUntilHalfOfLargeBodyIsRequested() throws {
        let now = Self.start
        var plan = play(Self.large, Self.standing)
        let range = 500 * Self.mebi..<600 * Self.mebi
        let wanted = plan.want(range, now: now)
        var part = try #require(wanted)
        #expect(part.next(from: range.lowerBound, now: now) == .ask(.init(0, from: range.lowerBound)))
        #expect(plan.want(range.lowerBound + 1..<range.upperBound, now: now) == nil, "it is being fetched")
        #expect(!plan.isDue && plan.next(.done, now: now) == .waitForDemand(.seconds(600)))
        #expect(plan.want(600 * Self.mebi..<1000 * Self.mebi, now: now) != nil)
        #expect(plan.isDue && plan.next(.done, now: now) == .ask(.init(0)))
    }

    @Test func servesNewReaderRangeBeforeContinuingTransfer() {
        var plan = play(Self.large, Array(Self.standing.dropLast()))
        #expect(plan.want(500 * Self.mebi..<501 * Self.mebi, now: Self.start) != nil)
        #expect(plan.next(.done, now: Self.start) == .waitForDemand(.seconds(600)))
    }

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
        let now = Self.start
        var plan = play(Self.large, Self.standing)
        let range = 500 * Self.mebi..<501 * Self.mebi
        #expect(plan.want(range, now: now) != nil)
        plan.ended(range, failed: true)
        #expect(plan.isDue)
        #expect(plan.want(range, now: now) != nil, "more may be asked for")
    }

    @Test func followingPeerTriggersFullDownload() {
        var plan = play(Self.large, Self.standing)
        plan.wantAll()
        #expect(plan.isDue && plan.next(.done, now: Self.start) == .ask(.init(0)))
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
        #expect((plan.want(offset..<size, now: Self.start + .seconds(1)) == nil) == waits)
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
