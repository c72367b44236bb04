import ChunkStore
import FetchPlanning
import Foundation
import Gossip
import Logging
import PeerExchange
import ServerTesting
import Support
import Synchronization
import Testing

/// Holders that are alive, but busy or slow to read their content.
@Suite("Busy and slow holders", .timeLimit(.minutes(2))) struct SlowHolderTests {
    /// Three pieces, of which only a given number can be read.
    private final class Body: LocalBody, LocalContent {
        static let size = 3 * PeerExchange.pieceLength

        let metadata = ContentMetadata(
            digest: Digest(of: []), size: size, access: .public, verified: .verified,
            origin: .upstream("upstream"), learned: TrustedClock.build, checked: TrustedClock.build)
        let transfer = TransferKey.digest(Digest(of: []))
        let isComplete = true
        let isFed = false
        let present = [0..<size]
        let readable = Watched<Int64>(0)
        /// The number of reads that have begun.
        let reads = Watched(0)

        func read(_ range: Range<Int64>) async throws -> [UInt8] {
            reads.update { $0 += 1 }
            try await readable.wait { $0 * PeerExchange.pieceLength >= range.upperBound }
            return [UInt8](repeating: 1, count: range.count)
        }

        func waitForMore(than count: Int64, within timeout: Duration) async {}
        func find(_ ask: ContentRequest, for peer: PeerIdentity) async -> FindResult { .cached(self) }
        func statement(for name: ReferenceName, for peer: PeerIdentity) async -> Reference? { nil }
    }

    private struct Caller: PeerCaller {
        let answer: @Sendable (PeerRequest, NodeID) async -> PeerReply?

        func call(_ request: PeerRequest, of peer: NodeID, within timeout: CallTimeout)
            async throws(PeerFailure) -> PeerReply
        {
            guard let reply = await answer(request, peer) else { throw .timedOut }
            return reply
        }
    }

    private static let ask = ContentRequest(.blob(Digest(of: [])))
    private static let find = PeerRequest.find(
        ask, knownBytes: 0, knownPieces: 0, timeout: 0, wantsBytes: false)

    private let clock = ManualClock()
    private let body = Body()
    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    private let credentials: ClusterCredentials
    private let nodes: [NodeID]

    init() throws {
        credentials = try TestRoot().credentials()
        nodes = try (0..<2).map { _ in try NodeKey.generate().id }
    }

    private func advance(by duration: Duration) async throws {
        try await clock.waitForSleeper(dueIn: duration)
        clock.advance(by: duration)
    }

    /// Runs `work`, and ends each of its sleeps at once.
    private func skippingSleeps<Value: Sendable>(_ work: () async throws -> Value) async rethrows -> Value {
        let skipping = Task {
            while (try? await Task.sleep(for: .milliseconds(1))) != nil {
                if let first = clock.pendingSleeps.first { clock.advance(by: first) }
            }
        }
        defer { skipping.cancel() }
        return try await work()
    }

    private func transfer(from nodes: [NodeID], _ found: FindResponse, _ caller: Caller) throws
        -> PeerTransfer
    {
        let transfer = PeerTransfer(
            Self.ask, found: found, first: nodes[0],
            holders: .init(nodes.map { SourceEstimate(.member($0), .neighbor, rate: 1e8) }), caller: caller,
            pieceLists: PieceListStore(credentials: credentials), cluster: credentials.cluster, clock: clock,
            observe: { _, _ in }, penalize: { _, _ in })
        return try #require(transfer)
    }

    private var complete: FindResponse {
        FindResponse(
            metadata: body.metadata, transfer: body.transfer, isComplete: true, present: body.present)
    }

    @Test func holderAnswersWithReadyDigestsAndHashesEachPieceOnce() async throws {
        let server = ContentServer(
            content: body, pieceLists: PieceListStore(credentials: credentials, clock: clock),
            credentials: credentials, limits: SessionLimits(), clock: clock, logger: logger)
        let peer = PeerIdentity(id: nodes[0], zone: .standard, roles: [])
        func digestCount(_ reply: PeerReply) throws -> Int? {
            guard case .ok(let bytes) = reply else { return nil }
            return try FindResponse(parsing: bytes).pieces?.digests.count
        }

        async let none = server.answer(Self.find, for: peer)
        try await advance(by: .milliseconds(250))
        try await advance(by: .milliseconds(750))
        #expect(await none == .busy(100))

        body.readable.update { $0 = 1 }
        try await body.reads.wait { $0 == 2 }
        async let first = server.answer(Self.find, for: peer)
        try await advance(by: .milliseconds(250))
        #expect(try digestCount(await first) == 1)

        body.readable.update { $0 = 3 }
        #expect(try digestCount(await server.answer(Self.find, for: peer)) == 3)
        #expect(body.reads.value == 3)
    }

    @Test func slowMemberIsBusyAndIsAskedOnlyOnce() async throws {
        let finds = Watched(0)
        let reply = OneShot<PeerReply>()
        let caller = Caller { request, _ in
            if request == .ping { return .ok([]) }
            finds.update { $0 += 1 }
            return try? await reply.value()
        }
        let calls = FindCalls(caller: caller, clock: clock)
        for _ in 0..<2 {
            #expect(try await skippingSleeps { try await calls.call(Self.find, of: nodes[0]) } == .busy(0))
        }
        try await finds.wait { $0 > 0 }
        async let last = calls.call(Self.find, of: nodes[0])
        try await clock.waitForSleeper(dueIn: .seconds(1))
        reply.fulfil(.ok([1]))
        #expect(try await last == .ok([1]))
        #expect(finds.value == 1)
    }

    @Test func memberThatAnswersNoPingIsSilent() async throws {
        let caller = Caller { request, _ in request == .ping ? nil : try? await OneShot<PeerReply>().value() }
        await #expect(throws: PeerFailure.timedOut) {
            try await skippingSleeps {
                try await FindCalls(caller: caller, clock: clock).call(Self.find, of: nodes[0])
            }
        }
    }

    @Test func orderedReaderKeepsBusyHolderAndDropsSilentOne() async throws {
        let isBusy = Watched(true)
        let caller = Caller { [nodes] request, node in
            guard node == nodes[0], case .bytes(_, _, let range) = request else { return nil }
            return isBusy.value ? .busy(200) : .ok([UInt8](repeating: 1, count: range.count))
        }
        var reader = try transfer(from: nodes, complete, caller).orderedReader(from: 10, to: 30)
        await #expect(throws: PeerTransferFailure.busy) {
            try await skippingSleeps { try await reader.next() }
        }
        isBusy.update { $0 = false }
        let bytes = try await reader.next()
        let rest = try await reader.next()
        #expect(bytes?.count == 20 && rest == nil && reader.sender == nodes[0])
    }

    @Test(arguments: [(5, true), (20, false)])
    func smallObjectIsAwaitedFromBusyHolder(seconds: Int, arrives: Bool) async throws {
        let member = try await TestMember(credentials)
        let end = clock.now + .seconds(seconds)
        let caller = Caller { [clock, complete] request, _ in
            guard case .bytes(_, _, let range) = request else { return .ok(complete.encoded) }
            return clock.now < end ? .busy(200) : .ok([UInt8](repeating: 1, count: range.count))
        }
        let network = PeerNetwork(
            gossip: member.gossip, caller: caller, pieceLists: PieceListStore(credentials: credentials),
            counters: member.counters, clock: clock, logger: logger)
        let object = await skippingSleeps { await network.whole(Self.ask, limit: .max, at: nodes[0]) }
        #expect((object != nil) == arrives)
        await member.stop()
    }

    @Test func pauseOfThisProcessDoesNotCountAgainstHolder() async throws {
        let folder = NSTemporaryDirectory() + "edgenode-transfer-" + UUID().uuidString
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = ChunkStore.Configuration(directory: folder, reservedFree: 0)
        configuration.maintenance.isEnabled = false
        let store = try await ChunkStore.open(configuration, logger: logger)
        let ingest = try await store.beginIngest(expected: nil, size: nil)
        let fed = FindResponse(
            metadata: body.metadata, transfer: body.transfer, isComplete: false, isFed: true, present: [])
        let transfer = try transfer(
            from: [nodes[0]], fed, Caller { _, _ in try? await OneShot<PeerReply>().value() })
        let running = Task { try await transfer.run(into: ingest, reading: { 0 }) }
        try await clock.waitForSleeper(dueIn: RunningTime.checkInterval)
        clock.advance(by: .seconds(600))
        let resumed = clock.now
        await #expect(throws: PeerTransferFailure.stalled) {
            try await skippingSleeps { try await running.value }
        }
        #expect(clock.now - resumed == .milliseconds(7501), "the rest of the limit for a holder that is fed")
        await ingest.abandon()
        await store.close()
    }
}
