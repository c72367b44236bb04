import ChunkStore
import FetchPlanning
import Foundation
import Gossip
import Logging
import PeerExchange
import Support
import Synchronization
import Testing

/// A body from several peers, some of which fail or lie at each step of the exchange.
@Suite("Peer transfers") struct PeerTransferTests {
    /// What a peer does wrong.
    enum Fault: String, Sendable, CaseIterable, CustomTestStringConvertible {
        case wrongPiece, shortPiece, longPiece, emptyPiece, stallsAtPieces, closesAtPieces, refusesPieces
        case unsignedList, othersList, othersListLate, stallsAtList, garbage, otherSize, otherBody,
            busyForEver, goneHalfway, goneAfterFirstPart

        var testDescription: String { rawValue }

        /// Whether it is more than weakness: it is named.
        var isBadData: Bool {
            switch self {
            case .wrongPiece, .shortPiece, .longPiece, .emptyPiece, .unsignedList, .othersList,
                .othersListLate,
                .garbage:
                true
            default: false
            }
        }
    }

    /// Peers by their keys; each holds the same body.
    private final class Peers: PeerCaller {
        struct Peer: Sendable {
            let key: NodeKey
            var fault: Fault?
            var kind = PieceList.Kind.states
            var asked = 0
        }

        let body: [UInt8]
        /// Made once: they are in every answer.
        private let digest: Digest
        private let digests: [PieceList.Kind: [[UInt8]]]
        let ask: ContentRequest
        let cluster: ClusterID
        private let peers: Mutex<[NodeID: Peer]>
        private let pieces = Mutex(0)
        let sent = Mutex(0)
        let begunPieces: PartialPieceStore? = PartialPieceStore()

        init(_ body: [UInt8], _ cluster: ClusterID, _ list: [Peer]) {
            self.body = body
            self.cluster = cluster
            digest = Digest(.sha256, of: body)
            let count = PieceList(transfer: .digest(digest), size: Int64(body.count), signer: list[0].key.id)
                .pieceCount
            let pieces = (0..<count).map { piece in
                let range = PieceList.range(of: piece, size: Int64(body.count))
                return Array(body[Int(range.lowerBound)..<Int(range.upperBound)])
            }
            var hash = SHA256()
            let states = pieces.dropLast().map { piece in
                hash.update(piece)
                return hash.chainingValue
            }
            digests = [.hashes: pieces.map(PieceListStore.digest), .states: states + [digest.bytes]]
            ask = ContentRequest(.blob(digest))
            peers = Mutex(Dictionary(uniqueKeysWithValues: list.map { ($0.key.id, $0) }))
        }

        var size: Int64 { Int64(body.count) }
        var transfer: TransferKey { .digest(digest) }

        func list(_ key: NodeKey, from first: Int, wrong: Int? = nil) -> PieceList.Part {
            let kind = peers.withLock { $0[key.id]?.kind } ?? .states
            let digests = digests[kind] ?? []
            var list = PieceList(transfer: transfer, size: size, signer: key.id, kind: kind)
            for piece in 0..<list.pieceCount {
                list.append(piece == wrong ? digests[piece].map { $0 ^ 1 } : digests[piece])
            }
            // A few at a time, so that the list comes in several parts.
            return list.part(from: first, limit: 3, in: cluster, key: key)
        }

        func found(_ key: NodeKey, _ fault: Fault?, from first: Int) throws -> FindResponse {
            let wrong = fault == .othersList ? 1 : fault == .othersListLate ? 5 : nil
            var part = list(key, from: first, wrong: wrong)
            if fault == .unsignedList { part = list(try NodeKey.generate(), from: first) }
            return FindResponse(
                metadata: ContentMetadata(
                    digest: digest,
                    size: fault == .otherSize && first > 0 ? size + 1 : size,
                    h1: nil, access: .public, verified: .verified, contentType: nil,
                    origin: .upstream("upstream"),
                    learned: TrustedClock.build, checked: TrustedClock.build),
                transfer: fault == .otherBody && first > 0
                    ? .download([UInt8](repeating: 7, count: 16)) : transfer,
                isComplete: true, present: [0..<size], pieces: part)
        }

        func call(
            _ request: PeerRequest, of node: NodeID, within timeout: CallTimeout
        ) async throws(PeerFailure) -> PeerReply {
            let peer = peers.withLock { peers -> Peer? in
                peers[node]?.asked += 1
                return peers[node]
            }
            guard let peer else { throw .unknown }
            switch request {
            case .find(_, _, let known, _, _, _):
                switch peer.fault {
                case .stallsAtList where known > 0: return try await silence(timeout)
                case .garbage where known > 0: return .ok([1, 2, 3])
                default: break
                }
                do { return .ok(try found(peer.key, peer.fault, from: known).encoded) } catch {
                    throw .malformed("\(error)")
                }
            case .bytes(_, _, let range): return try await piece(range, peer, timeout)
            default: return .unsupported
            }
        }

        private func piece(
            _ range: Range<Int64>, _ peer: Peer, _ timeout: CallTimeout
        ) async throws(PeerFailure) -> PeerReply {
            var bytes = Array(body[Int(range.lowerBound)..<Int(range.upperBound)])
            let number = pieces.withLock { pieces in
                pieces += 1
                return pieces
            }
            switch peer.fault {
            case .wrongPiece: bytes[bytes.count / 2] ^= 1
            case .shortPiece: bytes.removeLast()
            case .longPiece: bytes.append(0)
            case .emptyPiece: bytes = []
            case .stallsAtPieces: return try await silence(timeout)
            case .closesAtPieces: throw .closed("reset")
            case .refusesPieces: return .notCached
            case .busyForEver: return .busy(10)
            case .goneHalfway where number > 2: throw .unreachable("gone")
            case .goneAfterFirstPart where range.lowerBound > 0:
                // Requests run concurrently, so this failure could otherwise overtake the first part.
                while ArrivingBytes.current?.count == 0, !Task.isCancelled {
                    try? await Task.sleep(for: .milliseconds(1))
                }
                throw .unreachable("gone")
            default: break
            }
            sent.withLock { $0 += bytes.count }
            return .ok(bytes)
        }

        /// Nothing comes, for as long as the caller waits.
        private func silence(_ timeout: CallTimeout) async throws(PeerFailure) -> PeerReply {
            try? await Task.sleep(for: timeout.silence)
            throw .timedOut
        }
    }

    private static let body: [UInt8] = {
        var rng = GossipRandom(seed: [UInt8](repeating: 3, count: 32))
        return rng.bytes(5 * Int(PeerExchange.pieceLength) + 12_345)
    }()

    /// Short, so that what never comes is soon given up.
    private static let timeout: PeerTransfer.Timeouts = {
        var timeout = PeerTransfer.Timeouts()
        timeout.piece = .milliseconds(300)
        timeout.answer = .milliseconds(300)
        (timeout.growth, timeout.feeding) = (.seconds(2), .seconds(2))
        timeout.orphaned = .seconds(1)
        timeout.poll = .milliseconds(20)
        return timeout
    }()

    private struct Outcome {
        var bytes: [UInt8]?
        var failure: (any Error)?
        var blamed: Set<NodeID>
        var sent = 0
        var served = 0
        /// The parts that the transfer has left for the next.
        var kept: PartialPiece?
        /// The first bytes as other members could copy them while the transfer ran.
        var shown: [UInt8]?
    }

    /// Fetches the body from peers with these faults, nearest first.
    /// - Parameters:
    ///   - kinds: the lists of the first peers. The others send states.
    ///   - stored: the number of bytes that the ingest has at the start.
    ///   - kept: a part of the first piece that an earlier transfer has left.
    private func fetch(
        _ faults: [Fault?], kinds: [PieceList.Kind] = [], stored: Int = 0, kept: PartialPiece? = nil
    ) async throws -> (
        Outcome, [NodeID]
    ) {
        let credentials = try TestRoot().credentials()
        let list = try faults.enumerated().map { number, fault in
            Peers.Peer(
                key: try NodeKey.generate(), fault: fault,
                kind: number < kinds.count ? kinds[number] : .states)
        }
        let peers = Peers(Self.body, credentials.cluster, list)
        let nodes = list.map(\.key.id)
        let blamed = Mutex(Set<NodeID>())
        let served = Mutex(0)
        let shown = Mutex<[UInt8]?>(nil)
        var holders = PeerTransfer.Holders(nodes.map { SourceEstimate(.member($0), .neighbor) })
        holders.served = { senders in served.withLock { $0 += Int(senders.values.reduce(0, +)) } }
        if let kept { peers.begunPieces?.keep(kept, of: peers.transfer) }
        let transfer = try #require(
            PeerTransfer(
                peers.ask, found: try peers.found(list[0].key, list[0].fault, from: 0), first: nodes[0],
                holders: holders, caller: peers,
                pieceLists: PieceListStore(credentials: credentials),
                cluster: credentials.cluster, timeout: Self.timeout, clock: ContinuousClock(),
                observe: { _, _ in shown.withLock { $0 = $0 ?? ArrivingBytes.current?.read(0..<1000) } },
                penalize: { node, _ in _ = blamed.withLock { $0.insert(node) } }))
        let folder = NSTemporaryDirectory() + "edgenode-transfer-" + UUID().uuidString
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = ChunkStore.Configuration(directory: folder, reservedFree: 0)
        configuration.maintenance.isEnabled = false
        let store = try await ChunkStore.open(
            configuration, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        let ingest = try await store.beginIngest(expected: nil, size: nil)
        try await ingest.write(Array(Self.body.prefix(stored)), at: 0)
        var outcome = Outcome(blamed: [])
        do {
            try await transfer.run(into: ingest, reading: { 0 })
            outcome.bytes = try await ingest.read(0..<Int64(Self.body.count))
            #expect(try await .digest(ingest.seal().0) == peers.transfer)
        } catch {
            outcome.failure = error
        }
        outcome.blamed = blamed.withLock { $0 }
        (outcome.sent, outcome.served) = (peers.sent.withLock { $0 }, served.withLock { $0 })
        outcome.shown = shown.withLock { $0 }
        outcome.kept = peers.begunPieces?.remove(peers.transfer, at: 0)
        await ingest.abandon()
        await store.close()
        return (outcome, nodes)
    }

    @Test func fetchesCompleteBodyFromHealthyPeers() async throws {
        for count in 1...3 {
            let (outcome, _) = try await fetch([Fault?](repeating: nil, count: count))
            #expect(outcome.bytes == Self.body && outcome.blamed.isEmpty && outcome.served == Self.body.count)
        }
    }

    @Test func fetchesOnlyBytesThatIngestLacks() async throws {
        let (outcome, _) = try await fetch([nil], stored: 1_200_000)
        #expect(outcome.bytes == Self.body && outcome.sent == Self.body.count - 1_200_000)
    }

    @Test func showsIncompletePieceAndResumesItFromAnotherPeer() async throws {
        let arriving = ArrivingBytes()
        let (first, _) = try await ArrivingBytes.$current.withValue(arriving) {
            try await fetch([.goneAfterFirstPart])
        }
        #expect(first.shown == Array(Self.body.prefix(1000)))
        let kept = try #require(first.kept)
        #expect(kept.count == first.sent && arriving.count == 0 && arriving.read(0..<1) == nil)
        let (second, _) = try await fetch([nil], kept: kept)
        #expect(second.bytes == Self.body && second.sent == Self.body.count - first.sent)
    }

    @Test func suspectsSenderOfWrongKeptPartAndNotPeerThatCompletesIt() async throws {
        let (liar, arriving) = (try NodeKey.generate().id, ArrivingBytes())
        var kept = PartialPiece(0..<PeerExchange.pieceLength)
        kept.add(Self.body.prefix(1000).map { ~$0 }, at: 0, from: liar)
        let (outcome, _) = try await ArrivingBytes.$current.withValue(arriving) {
            try await fetch([nil], kept: kept)
        }
        #expect(outcome.bytes == Self.body && outcome.blamed.isEmpty)
        let wrong = arriving.drainSuspected().filter {
            !$0.isOf(Array(Self.body[Int($0.range.lowerBound)..<Int($0.range.upperBound)]))
        }
        #expect(wrong.map(\.node) == [liar])
    }

    @Test(
        arguments: Fault.allCases,
        [[PieceList.Kind.states, .states], [.hashes, .hashes], [.states, .hashes], [.hashes, .states]])
    func survivesFaultyNearestPeerAndReportsCorruption(fault: Fault, kinds: [PieceList.Kind]) async throws {
        let (outcome, nodes) = try await fetch([fault, nil], kinds: kinds)
        #expect(outcome.bytes == Self.body, "\(String(describing: outcome.failure))")
        #expect(outcome.blamed == (fault.isBadData ? [nodes[0]] : []))
    }

    @Test(arguments: Fault.allCases)
    func survivesFaultyFartherPeer(fault: Fault) async throws {
        let (outcome, nodes) = try await fetch([nil, fault, nil])
        #expect(outcome.bytes == Self.body, "\(String(describing: outcome.failure))")
        #expect(outcome.blamed.isSubset(of: [nodes[1]]))
    }

    @Test(arguments: Fault.allCases)
    func failsQuicklyWhenAllPeersFail(fault: Fault) async throws {
        let (outcome, _) = try await fetch([fault, fault])
        if let bytes = outcome.bytes {
            // What they do wrong comes after the bytes that one needs, or is wrong about the list's rest only.
            #expect(bytes == Self.body)
        } else {
            #expect(outcome.failure is PeerTransferFailure)
        }
    }
}
