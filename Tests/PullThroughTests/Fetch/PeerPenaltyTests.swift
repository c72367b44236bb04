import ChunkStore
import Foundation
import Gossip
import Logging
import NIOCore
import PeerExchange
import PullThrough
import ServerTesting
import Support
import Synchronization
import Testing
import Upstream

/// A body came from several, and is wrong.
@Suite("Peer penalties for corrupt content") struct PeerPenaltyTests {
    private static let body = (0..<(5 << 19)).map { UInt8(truncatingIfNeeded: $0 / 251) }
    private static let piece = Int(PeerExchange.pieceLength)

    /// Other nodes: they have nothing, or offer the body and then give nothing.
    private final class Peers: PeerClient {
        let begunPieces: PartialPieceStore? = PartialPieceStore()
        private let offer: PeerName?
        private let named = Mutex<[PeerName]>([])

        init(offeredBy offer: PeerName? = nil) { self.offer = offer }

        var blamed: [PeerName] { named.withLock { $0 } }

        func whole(_ ask: ContentRequest, limit: Int, waits: Bool) async -> PeerFile? { nil }
        func choose(_ ask: ContentRequest, _ search: SourceSearch) async -> PeerChoice {
            offer.map { .peers(Nothing(peer: $0), lease: Lease()) } ?? .upstream(lease: nil)
        }
        func sentBadData(_ peer: PeerName, what: String) async { named.withLock { $0.append(peer) } }
    }

    private final class Lease: PeerLease { let isLost = false }

    private struct Nothing: PeerBody {
        struct Gone: Error {}

        let peer: PeerName
        var metadata: ContentMetadata {
            ContentMetadata(
                digest: nil, size: Int64(PeerPenaltyTests.body.count), access: .public, verified: .verified,
                origin: .upstream("source"), learned: Date(), checked: Date())
        }

        func run(into ingest: Ingest, reading: @escaping @Sendable () -> Int64) async throws { throw Gone() }
    }

    /// Gives the body, or another one of its length. It breaks off once.
    private final class Source: BodySource {
        let name: String
        private let bytes: [UInt8]
        private let end: Mutex<Int?>
        private let count = Mutex(0)

        init(_ name: String, badDataCount: Bool = false, breakingOffAt end: Int? = nil) {
            self.name = name
            bytes = badDataCount ? PeerPenaltyTests.body.map { ~$0 } : PeerPenaltyTests.body
            self.end = Mutex(end)
        }

        var asked: Int { count.withLock { $0 } }

        func open(
            from offset: Int64, to end: Int64?, validator: String?
        ) async throws(UpstreamFailure) -> UpstreamResponse {
            count.withLock { $0 += 1 }
            var metadata = UpstreamMetadata()
            (metadata.offset, metadata.total) = (offset, Int64(bytes.count))
            let end = self.end.withLock { $0.take() } ?? bytes.count
            return UpstreamResponse(
                metadata: metadata, body: PartedBytes(bytes[Int(offset)..<end], isCut: end < bytes.count))
        }
    }

    private func fetching(
        from sources: [Source], _ peers: Peers, _ check: (FetchCoordinator, FetchRequest) async throws -> Void
    ) async throws {
        var policy = TransferPolicy()
        policy.retryPauses = [.milliseconds(1)]
        let digest = Digest(of: Self.body)
        let order = FetchRequest(
            name: try ReferenceName("test/body"), expected: digest, limit: .max,
            peers: PeerFetchRequest(ask: ContentRequest(.blob(digest)), admitsPrivate: false),
            sources: sources.map { Fallback($0, onAnyFailure: true) }, verifier: { DigestVerifier() })
        try await withDelivery(policy, peers: peers) { try await check($0, order) }
    }

    /// A neighbour's part of a piece that was on its way has no digest of its own: it shows with the whole body.
    @Test func blamesPeerNotSourceForCorruptPartialPiece() async throws {
        let node = try NodeKey.generate().id
        let (start, end) = (Self.piece + 300_000, Self.piece + 900_000)
        let (source, other) = (Source("source", breakingOffAt: start), Source("other"))
        let peers = Peers()
        var piece = PartialPiece(Int64(Self.piece)..<Int64(2 * Self.piece))
        piece.add(Self.body[start..<end].map { ~$0 }, at: Int64(start), from: node)
        peers.begunPieces?.keep(piece, of: .digest(Digest(of: Self.body)))
        try await fetching(from: [source, other], peers) { coordinator, order in
            let failure = try #require(await coordinator.bring(order))
            let name = node.description.dropFirst(NodeID.prefix.count)
            #expect("\(failure)".contains("peer \(name)"), "\(failure)")
            #expect(await coordinator.bring(order) == nil)
            #expect(peers.blamed.map(\.text) == [String(name)])
            #expect(other.asked == 0, "the source that was right is still the first one")
        }
    }

    @Test func doesNotBlamePeerForRelayingCorruptSource() async throws {
        let (liar, honest) = (Source("liar", badDataCount: true), Source("honest"))
        let peers = Peers()
        var piece = PartialPiece(0..<Int64(Self.piece))
        piece.add(Self.body[..<700_000].map { ~$0 }, at: 0, from: try NodeKey.generate().id)
        peers.begunPieces?.keep(piece, of: .digest(Digest(of: Self.body)))
        try await fetching(from: [liar, honest], peers) { coordinator, order in
            var attempts = 0
            while await coordinator.bring(order) != nil, attempts < 5 { attempts += 1 }
            let cached = try await coordinator.store.object(Digest(of: Self.body))
            #expect(cached?.size == Int64(Self.body.count))
            #expect(attempts > 0 && peers.blamed.isEmpty)
        }
    }

    @Test func demotesCorruptSourceWithoutBlamingUnusedPeer() async throws {
        let (liar, honest) = (Source("liar", badDataCount: true), Source("honest"))
        let peers = Peers(offeredBy: PeerName("innocent"))
        try await fetching(from: [liar, honest], peers) { coordinator, order in
            let failure = try #require(await coordinator.bring(order))
            #expect("\(failure)".contains(": liar sent data with digest"), "\(failure)")
            #expect(await coordinator.bring(order) == nil)
            #expect(peers.blamed.isEmpty)
            #expect((liar.asked, honest.asked) == (1, 1))
        }
    }
}
