import PeerExchange
import PullThrough
import Testing

@testable import DeltaTransfer

@Suite("Choosing between a delta and the whole layer")
struct DeltaPlanTests {
    struct Row: Sendable, CustomTestStringConvertible {
        let testDescription: String
        let events: [DeltaPlan.Event]
        let effects: [DeltaPlan.Effect]
        let phase: DeltaPlan.Phase

        init(
            _ name: String, _ events: [DeltaPlan.Event], _ effects: [DeltaPlan.Effect],
            _ phase: DeltaPlan.Phase = .whole(nil)
        ) {
            testDescription = name
            self.events = events
            self.effects = effects
            self.phase = phase
        }
    }

    private static let start = ContinuousClock.now
    private static let paced = DeltaPlan.Event.pace(size: 1000, hasOnlyUnlikelyBases: false)
    private static let doubtful = DeltaPlan.Event.pace(size: 1000, hasOnlyUnlikelyBases: true)
    private static let accepted = DeltaPlan.Event.accepted(isPrivate: false)

    private static let rows: [Row] = [
        Row("a delta is requested directly", [accepted], [.startDownload], .delta(isPrivate: false)),
        Row("a blob that is not a layer is not counted", [.declined(nil), .abandon(.failed)], []),
        Row("a reason waits for the first bytes", [.declined(.noBase)], [], .whole(.noBase)),
        Row("a failed download is not counted", [.declined(.noBase), .ended], []),
        Row(
            "the first reason is counted once", [.declined(.disabled), .abandon(.failed), .abandon(.failed)],
            [.count(.disabled)]),
        Row("peers send a declined layer", [.declined(.busy), .filled, .filled], [.count(.busy)]),
        Row(
            "a filled layer keeps its delta", [accepted, .filled], [.startDownload], .delta(isPrivate: false)),
        Row("a fast link needs no request", [paced, .abandon(.fastLink), .wantDelta], [.count(.fastLink)]),
        Row("a delta is requested once", [paced, .wantDelta, .wantDelta], [.request], .requesting),
        Row(
            "a refusal outranks the link's rate",
            [paced, .wantDelta, .declined(.sourceHasNoDeltas), .abandon(.fastLink)],
            [.request, .count(.sourceHasNoDeltas)]),
        Row(
            "a late reply starts nothing",
            [paced, .wantDelta, .abandon(.fastLink), accepted, .declined(.failed)],
            [.request, .cancelRequest, .count(.fastLink)]),
        Row(
            "plain bytes reach the end first",
            [
                paced, .wantDelta, accepted, .receivedPlain(count: 1000, at: start), .abandon(.fastLink),
            ],
            [.request, .startDownload, .stopDownload, .count(.fastLink)]),
        Row(
            "unlikely bases count as none", [doubtful, .wantDelta, accepted, .abandon(.fastLink)],
            [.request, .startDownload, .stopDownload, .count(.noBase)]),
        Row(
            "chosen bases count as bases",
            [doubtful, .wantDelta, accepted, .basesChosen, .abandon(.fastLink)],
            [.request, .startDownload, .stopDownload, .count(.fastLink)]),
        Row(
            "a complete delta is not counted again",
            [accepted, .completed(.init(.delta, received: [:])), .abandon(.fastLink)],
            [.startDownload, .stopDownload]),
        Row(
            "a bad delta is not tried again", [accepted, .deltaFailed(.failed), .abandon(.fastLink)],
            [.startDownload, .rememberFailure, .stopDownload, .count(.failed)]),
        Row(
            "a lack of space may pass", [accepted, .deltaFailed(.noSpace)],
            [.startDownload, .stopDownload, .count(.noSpace)]),
        Row(
            "another source takes over", [accepted, .abandon(.failed)],
            [.startDownload, .stopDownload, .count(.failed)]),
        Row(
            "a stopped delta has not failed", [accepted, .ended, .deltaFailed(.failed)],
            [.startDownload, .stopDownload]),
        Row(
            "a faster server is no failure", [accepted, .outpaced, .abandon(.failed)],
            [.startDownload, .stopDownload, .count(.fastLink)]),
        Row(
            "neighbors leave the decision open",
            [.askedNeighbors, doubtful, .wantDelta, accepted, .abandon(.fastLink), .leftNeighbors],
            [.request, .startDownload, .stopDownload], .undecided),
        Row("nothing starts after the end", [.ended, accepted, paced, .wantDelta], []),
        Row(
            "a private delta follows a public response",
            [paced, .openedPlain(isPrivate: false), .wantDelta, .accepted(isPrivate: true)],
            [.request, .cancelRequest, .count(.failed)]),
        Row(
            "a public response follows a private delta",
            [doubtful, .wantDelta, .accepted(isPrivate: true), .openedPlain(isPrivate: false)],
            [.request, .startDownload, .stopDownload, .count(.failed)]),
        Row(
            "a private delta continues a private response",
            [paced, .openedPlain(isPrivate: true), .wantDelta, .accepted(isPrivate: true)],
            [.request, .startDownload], .delta(isPrivate: true)),
    ]

    @Test(arguments: rows)
    func decides(row: Row) {
        var plan = DeltaPlan(now: Self.start)
        let effects = row.events.flatMap { plan.handle($0) }
        #expect(effects == row.effects)
        #expect(plan.phase == row.phase)
    }

    private static let pacing: [([DeltaPlan.Event], Bool)] = [
        ([accepted], false),
        ([paced, .wantDelta, accepted, .basesChosen], true),
        ([paced, .interrupted], false),
        ([doubtful, .interrupted], true),
        ([accepted, .seeksChunks, .doubted(size: 1000)], true),
        ([doubtful, .wantDelta, .waitedForBases], true),
        ([doubtful, .wantDelta, accepted, .waitedForBases, .basesChosen], true),
        ([doubtful, .wantDelta, accepted, .basesChosen, .waitedForBases], false),
    ]

    @Test(arguments: pacing)
    func pacesWhilePlainBytesMayBeFaster(events: [DeltaPlan.Event], isPaced: Bool) {
        var plan = DeltaPlan(now: Self.start)
        for event in events { plan.handle(event) }
        #expect((plan.pacedSize != nil) == isPaced)
    }

    @Test func keepsAWaitingReaderAlive() {
        var plan = DeltaPlan(now: Self.start)
        func range(from offset: Int64, after seconds: Int) -> Range<Int64>? {
            plan.keepAlive(from: offset, size: 1000, now: Self.start + .seconds(seconds))
        }
        let early = [range(from: 0, after: 3), range(from: 0, after: 4), range(from: 256, after: 7)]
        #expect(early == [nil, 0..<256, nil])
        plan.handle(.receivedRebuilt(at: Self.start + .seconds(7)))
        let late = [range(from: 500, after: 10), range(from: 500, after: 11), range(from: 744, after: 15)]
        #expect(late == [nil, 500..<756, nil])
    }

    @Test func noOrderOfEventsLeaksWorkOrCountsTwice() {
        let events: [DeltaPlan.Event] = [
            Self.paced, .wantDelta, Self.accepted, .accepted(isPrivate: true), .declined(.noBase),
            .openedPlain(isPrivate: false), .deltaFailed(.failed), .abandon(.fastLink), .filled, .ended,
        ]
        func isSound(_ plan: DeltaPlan, _ effects: [DeltaPlan.Effect], depth: Int) -> Bool {
            var ended = plan
            let all = effects + ended.handle(.ended)
            let starts = all.count { $0 == .startDownload }
            let stops = all.count { $0 == .stopDownload }
            let counts = all.count { if case .count = $0 { true } else { false } }
            guard starts == stops, starts <= 1, counts <= 1 else { return false }
            if plan.isServedAsPublic, plan.phase == .delta(isPrivate: true) { return false }
            return depth == 0
                || events.allSatisfy { event in
                    var next = plan
                    let added = next.handle(event)
                    return isSound(next, effects + added, depth: depth - 1)
                }
        }
        let result = isSound(DeltaPlan(now: Self.start), [], depth: 4)
        #expect(result)
    }
}
