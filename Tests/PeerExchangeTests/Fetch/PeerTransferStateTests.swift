import FetchPlanning
import Gossip
import PeerExchange
import Support
import Testing

/// When a transfer from peers is of use, and who is at fault.
@Suite struct PeerTransferStateTests {
    private static let size = 3 * PeerExchange.pieceLength
    private static let transfer = TransferKey.download([UInt8](repeating: 1, count: 16))

    private let cluster: ClusterID
    private let keys: [NodeKey]
    private var nodes: [NodeID] { keys.map(\.id) }

    init() throws {
        cluster = try #require(ClusterID(bytes: [UInt8](repeating: 2, count: 16)))
        keys = try (0..<3).map { _ in try NodeKey.generate() }
    }

    private func time(_ milliseconds: Int) -> GossipTime { GossipTime() + .milliseconds(milliseconds) }

    private func course(isFed: Bool = false) -> PeerTransferState {
        PeerTransferState(
            Self.transfer, size: Self.size,
            from: nodes.map { SourceEstimate(.member($0), .neighbor, rate: 1e8) }, isFed: isFed, in: cluster,
            PeerTransfer.Timeouts(),
            now: time(0))
    }

    /// A list whose piece n has the digest n, n, n...
    private func list(by signer: Int) -> PieceList.Part {
        var list = PieceList(transfer: Self.transfer, size: Self.size, signer: nodes[signer])
        for piece in UInt8(0)..<3 { list.append([UInt8](repeating: piece, count: 32)) }
        return list.part(from: 0, in: cluster, key: keys[signer])
    }

    @Test(arguments: [(true, 8000, PeerTransferFailure.stalled), (false, 300, .orphaned)])
    func waitsLongerForUpstreamThanForUnreachablePeer(isFed: Bool, limit: Int, failure: PeerTransferFailure)
        throws
    {
        var course = course(isFed: isFed)
        try course.note(nodes[0], has: [], nil, isFed: isFed, now: time(0))
        let (before, after) = (course.failure(now: time(limit)), course.failure(now: time(limit + 1)))
        #expect(before == nil)
        #expect(after == failure)
    }

    @Test func activeTransferHasOwnTimeoutThatProgressResets() throws {
        var course = course()
        var rng = GossipRandom()
        try course.note(nodes[0], has: nil, list(by: 0), isFed: false, now: time(0))
        let queries = course.queries(reader: 0, now: time(0), rng: &rng)
        #expect(queries.map(\.request.piece) == [0, 1] && queries.allSatisfy { $0.request.node == nodes[0] })
        let late = course.failure(now: time(60_000))
        #expect(late == nil)
        for query in queries {
            course.end(query, .bytes([]), now: time(60_000))
            course.settle(
                query.request.piece, by: query.digest, .written(wrongSenders: []), now: time(60_000))
        }
        let (soon, later) = (course.failure(now: time(62_999)), course.failure(now: time(63_001)))
        #expect(soon == nil)
        #expect(later == .stalled, "the other pieces are to be had, and nobody was asked")
    }

    @Test func distinguishesBusyHoldersFromExhaustedHolders() throws {
        var (mute, full) = (course(), course())
        mute.noteBusy(nodes[0])
        let early = mute.failure(now: time(3000))
        let late = mute.failure(now: time(3001))
        #expect(early == nil && late == .busy)
        var rng = GossipRandom()
        try full.note(nodes[0], has: nil, list(by: 0), isFed: false, now: time(0))
        for query in full.queries(reader: 0, now: time(0), rng: &rng) {
            full.end(query, .busy(.milliseconds(10)), now: time(0))
        }
        let (soon, later) = (full.failure(now: time(3000)), full.failure(now: time(3001)))
        #expect(soon == nil && later == .busy)
    }

    @Test func waitsForCompleteHolderThatIsHashing() throws {
        var course = course()
        try course.note(nodes[0], has: nil, nil, isFed: false, now: time(0))
        course.noteHashing(nodes[0])
        let waiting = course.failure(now: time(20_000))
        #expect(waiting == nil && course.nextWake(after: time(20_000)) == .distantFuture)
        course.noteUnanswered(nodes[0])
        let silent = course.failure(now: time(20_000))
        #expect(silent == .stalled)
    }

    @Test(arguments: [false, true])
    func waitsForSlowPiecesOnlyOfCompleteCopy(isComplete: Bool) throws {
        var course = course()
        var rng = GossipRandom()
        try course.note(
            nodes[0], has: isComplete ? nil : [0..<Self.size], list(by: 0), isFed: false, now: time(0))
        let queries = course.queries(reader: 0, now: time(0), rng: &rng)
        #expect(queries.map(\.allowsWork) == [isComplete, isComplete])
        for query in queries { course.end(query, .failed("timeout"), now: time(15_000)) }
        #expect(course.queries(reader: 0, now: time(16_000), rng: &rng).map(\.allowsWork) == [false, false])
    }

    @Test func wakesForRetryAndForIdleLimit() throws {
        var course = course()
        var rng = GossipRandom()
        #expect(course.nextWake(after: time(0)) == time(301))
        try course.note(nodes[0], has: nil, list(by: 0), isFed: false, now: time(0))
        let queries = course.queries(reader: 0, now: time(0), rng: &rng)
        #expect(course.nextWake(after: time(0)) == time(20), "another peer may take over")
        for query in queries { course.end(query, .busy(.milliseconds(200)), now: time(10)) }
        #expect(course.nextWake(after: time(10)) == time(210))
        #expect(course.nextWake(after: time(210)) == time(3011))
    }

    @Test func reportsAndReplacesSupplierThatContradictsOwnList() throws {
        var course = course()
        var rng = GossipRandom()
        try course.note(nodes[0], has: nil, list(by: 0), isFed: false, now: time(0))
        let shared = course.drainEffects()
        #expect(shared == [.share(list(by: 0))])
        #expect(course.list.supplier == nodes[0] && course.list.known == 3)
        let queries = course.queries(reader: 0, now: time(0), rng: &rng)
        let query = try #require(queries.first)
        course.end(query, .bytes([]), now: time(1))
        course.settle(0, by: query.digest, .differs([9], sender: nodes[0]), now: time(1))
        let effects = course.drainEffects()
        #expect(effects == [.wrongPiece(nodes[0], 0), .forgetList])
        #expect(course.list.supplier == nodes[1] && course.list.known == 0)
    }
}
