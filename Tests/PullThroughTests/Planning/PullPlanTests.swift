import PullThrough
import Support
import Testing
import Upstream

/// Where the next bytes of a body come from.
@Suite struct PullPlanTests: PullPlanScript {
    private typealias Line = PullPlanLine

    // MARK: sources

    @Test func admitsReadersOnResponseAndReleasesThemAtEnd() {
        play(
            Self.module,
            [
                Line(.start(), .ask(.init(0))), Line(.answered(total: 1000), .begin(size: 1000)),
                Line(.done, .read(0..<1000)), Line(.received(end: 600), .read(600..<1000)),
                Line(.received(end: 1000), .read(1000..<1000)), Line(.ended, .finish(size: 1000)),
            ])
    }

    @Test func bodyWithoutLengthEndsAtSourceEOF() {
        play(
            Self.with(Self.module) { $0.limit = 5000 },
            [
                Line(.start(), .ask(.init(0))), Line(.answered(), .begin(size: nil)),
                Line(.done, .read(0..<5000)), Line(.received(end: 600), .read(600..<5000)),
                Line(.ended, .finish(size: 600)),
            ])
    }

    @Test func resumesLayerAtInterruptedOffset() {
        let size = 1000 * Self.mebi
        play(
            Self.layer,
            reading() + [
                Line(.failed(Self.cut), .ask(.init(0, from: 1))),
                Line(.answered(offset: 1, total: size), .read(1..<size)),
            ])
    }

    @Test func resumesModuleWithValidatorOrPrefixComparison() {
        let size = 1000 * Self.mebi
        play(
            Self.module,
            reading("v") + [
                Line(.failed(Self.cut), .ask(.init(0, from: 1, validator: "v"))),
                Line(.answered(offset: 1, total: size, validator: "v"), .read(1..<size)),
                Line(.received(end: 2), .read(2..<size)),
                Line(.failed(Self.cut), .ask(.init(0, from: 2, validator: "v"))),
                Line(.answered(offset: 0, total: size, validator: "w"), .compare(upTo: 2)),
                Line(.answered(offset: 2, total: size, validator: "w"), .read(2..<size)),
                Line(.received(end: 3), .read(3..<size)),
                Line(.failed(Self.cut), .ask(.init(0, from: 3, validator: "w"))),
            ])
    }

    @Test func neverAppendsMismatchedBytes() {
        let size = 1000 * Self.mebi
        let broken = [Line(.failed(Self.cut), .ask(.init(0, from: 1, validator: "v")))]
        let givenUp = SteppedPlan.Step.giveUp(.contradicted(by: 0, at: 1))
        // A part of another build, another length, other bytes from the beginning.
        play(
            Self.module,
            reading("v") + broken + [
                Line(.answered(offset: 1, total: size, validator: "w"), .ask(.init(0))),
                Line(.answered(total: size + 1), givenUp),
            ])
        play(
            Self.module,
            reading("v") + broken + [
                Line(.answered(total: size, validator: "w"), .compare(upTo: 1)),
                Line(.differs, .ask(.init(0))),
                Line(.answered(total: size, validator: "w"), .compare(upTo: 1)), Line(.differs, givenUp),
            ])
    }

    @Test func comparesPrefixWhenFailingOverToNextSource() {
        let size = 1000 * Self.mebi
        play(
            Self.with(Self.module) { $0.fallsBack = [true, false] },
            reading() + [
                Line(.failed(Self.cut), .ask(.init(0))), Line(.failed(Self.cut), .ask(.init(1))),
                Line(.answered(total: size), .compare(upTo: 1)),
                Line(.answered(offset: 1, total: size), .read(1..<size)),
            ])
    }

    // MARK: an earlier transfer's bytes

    @Test func servesPartialDownloadOnceSourceConfirmsIt() {
        play(
            Self.layer,
            [
                Line(.start(contiguousEnd: 500, size: 1000), .ask(.init(0, from: 500))),
                Line(.answered(offset: 500, total: 1000), .begin(size: 1000)), Line(.done, .read(500..<1000)),
            ])
        // Of a whole one the last byte is asked for.
        play(Self.layer, [Line(.start(contiguousEnd: 1000, size: 1000), .ask(.init(0, from: 999)))])
    }

    @Test func discardsPartialDownloadWithDifferentLength() {
        let from = Line(.start(contiguousEnd: 500, size: 1000), .ask(.init(0, from: 500)))
        let again = Line(.done, .ask(.init(0)))
        play(Self.layer, [from, Line(.answered(offset: 500, total: 2000), .drop), again])
        play(Self.layer, [from, Line(.failed(Self.refused(416)), .drop), again])
        play(
            Self.with(Self.layer) { $0.size = 2000 },
            [Line(.start(contiguousEnd: 500, size: 1000), .drop), again])
    }

    // MARK: readers

    /// In MiB.
    @Test(
        arguments: [
            (received: 0, total: 63, continues: true), (0, 64, false), (0, 100, false), (40, 100, true),
            (35, 100, false),
            (500, 1000, false), (501, 1000, true), (100, 1000, false), (950, 1000, true),
        ] as [(received: Int64, total: Int64, continues: Bool)])
    func nearlyCompleteTransferContinuesWithoutReaders(received: Int64, total: Int64, continues: Bool) {
        let (received, total) = (received * Self.mebi, total * Self.mebi)
        let lines = [
            Line(.start(), .ask(.init(0))), Line(.answered(total: total), .begin(size: total)),
            Line(.done, .read(0..<total)),
        ]
        let left = SteppedPlan.Outcome.received(end: received)
        let next = SteppedPlan.Step.read(received..<total)
        play(
            Self.module,
            lines + [Line(left, continues ? next : .waitForDemand(.seconds(600)), isWanted: false)])
        // What is named by its digest is kept on disk.
        play(Self.layer, lines + [Line(left, continues ? next : .giveUp(.unwanted), isWanted: false)])
        play(Self.with(Self.layer) { $0.isForNobody = true }, lines + [Line(left, next, isWanted: false)])
    }

    @Test func transferOfAnAbsurdSizeEndsWithoutReaders() {
        let size = Int64.max
        let plan = play(
            Self.layer, [Line(.start(), .ask(.init(0))), Line(.answered(total: size), .begin(size: size))])
        #expect(!plan.plan.continuesWithoutReaders(received: 1))
    }

    @Test func aModuleWaitsForAReaderForAWhile() {
        let lines = reading("v") + [Line(.received(end: 2), .waitForDemand(.seconds(600)), isWanted: false)]
        play(Self.module, lines + [Line(.done, .ask(.init(0, from: 2, validator: "v")))])
        play(Self.module, lines + [Line(.timedOut, .giveUp(.unwanted), isWanted: false)])
        // Whoever came has gone again, or came in the last moment.
        play(Self.module, lines + [Line(.done, .waitForDemand(.seconds(600)), isWanted: false)])
        play(Self.module, lines + [Line(.timedOut, .ask(.init(0, from: 2, validator: "v")))])
    }

    // MARK: the disk

    @Test func passesBodyThroughInOrderWhenDiskIsFull() {
        let size = 1000 * Self.mebi
        play(
            Self.nodes(Self.layer),
            [Line(.start(), .askPeers()), Line(.notOffered(isLeased: false), .ask(.init(0)))]
                + reading().dropFirst()
                + [
                    Line(.refused, .read(1..<size)), Line(.received(end: 2), .read(2..<size)),
                    Line(.failed(Self.cut), .ask(.init(0, from: 2))),
                    Line(.answered(offset: 2, total: size), .read(2..<size)),
                    Line(.received(end: 3), .giveUp(.unwanted), isWanted: false),
                ])
        // What has no digest for a name cannot be compared any more.
        play(
            Self.module,
            reading() + [
                Line(.refused, .read(1..<size)),
                Line(.failed(Self.cut), .giveUp(.failed(Self.cut))),
            ])
    }

    @Test func relaysFromPeersWhenStoreIsFull() {
        let offered = [
            Line(.start(), .askPeers()), Line(.offered(size: 1000, digest: nil), .begin(size: 1000)),
        ]
        play(
            Self.nodes(Self.layer),
            offered + [
                Line(.refused, .fetchFromPeers),
                Line(.stopped(contiguousEnd: 1000, gained: true), .finish(size: 1000)),
            ])
        // The disk fills up during the transfer, and then the peers fail.
        play(
            Self.nodes(Self.layer),
            offered + [
                Line(.done, .fetchFromPeers),
                Line(.refused, .fetchFromPeers),
                Line(.stopped(contiguousEnd: 700, gained: true), .askPeers()),
                Line(.notOffered(isLeased: false), .ask(.init(0, from: 700))),
                Line(.answered(offset: 700, total: 1000), .read(700..<1000)),
            ])
    }

    @Test func fetchesFromSourceWhenStoreIsFull() {
        play(
            Self.nodes(Self.layer),
            [
                Line(.start(), .askPeers()), Line(.offered(size: 1000, digest: nil), .begin(size: 1000)),
                Line(.notAdmitted, .ask(.init(0))), Line(.answered(total: 1000), .begin(size: 1000)),
                Line(.refused, .read(0..<1000)),
            ])
    }

    // MARK: the end

    @Test func refetchesCorruptBodyIfAnotherSourceIsAvailable() {
        #expect(!play(Self.layer, reading()).plan.mayAvoidMismatch)
        #expect(
            play(Self.with(Self.layer) { $0.fallsBack = [true, true] }, reading()).plan.mayAvoidMismatch)
        let nodes = play(
            Self.nodes(Self.module),
            [
                Line(.start(), .askPeers()), Line(.offered(size: 9, digest: nil), .begin(size: 9)),
                Line(.done, .fetchFromPeers),
                Line(.stopped(contiguousEnd: 9, gained: true), .finish(size: 9)),
            ])
        #expect(nodes.plan.mayAvoidMismatch)
    }
}
