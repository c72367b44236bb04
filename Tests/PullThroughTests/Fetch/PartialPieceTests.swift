import ChunkStore
import Foundation
import Logging
import NIOCore
import PeerExchange
import PullThrough
import Support
import Synchronization
import Testing
import Upstream

/// Nodes gave a part of a piece before the line to them broke, and a source has the rest.
@Suite("Partial pieces from peers") struct PartialPieceTests {
    private static let body = (0..<(5 << 19)).map { UInt8(truncatingIfNeeded: $0 / 251) }
    private static let piece = Int(PeerExchange.pieceLength)
    /// The bytes after the first piece.
    private static let rest = piece..<body.count

    private struct Peers: PeerClient {
        let begunPieces: PartialPieceStore?

        func whole(_ ask: ContentRequest, limit: Int, waits: Bool) async -> PeerFile? { nil }
        func choose(_ ask: ContentRequest, _ search: SourceSearch) async -> PeerChoice {
            .upstream(lease: nil)
        }
        func sentBadData(_ peer: PeerName, what: String) async {}
    }

    /// Sends the requested range, and breaks off after so many bytes each time.
    private final class Source: BodySource {
        let name = "source"
        private let breaks: [Int]
        private let ignoresEnd: Bool
        private let ranges = Mutex<[Range<Int>]>([])

        init(breakingOffAfter breaks: [Int], ignoresEnd: Bool) {
            (self.breaks, self.ignoresEnd) = (breaks, ignoresEnd)
        }

        var asked: [Range<Int>] { ranges.withLock { $0 } }

        func open(
            from offset: Int64, to end: Int64?, validator: String?
        ) async throws(UpstreamFailure) -> UpstreamResponse {
            let size = PartialPieceTests.body.count
            let range = Int(offset)..<(ignoresEnd ? size : end.map { Int($0) } ?? size)
            let number = ranges.withLock { ranges in
                ranges.append(range)
                return ranges.count - 1
            }
            let count = number < breaks.count ? breaks[number] : .max
            var metadata = UpstreamMetadata()
            (metadata.offset, metadata.total) = (offset, Int64(PartialPieceTests.body.count))
            return UpstreamResponse(
                metadata: metadata,
                body: PartedBytes(PartialPieceTests.body[range].prefix(count), isCut: count < range.count))
        }
    }

    /// What was asked for while the body came, and came right.
    private func asked(
        having parts: Range<Int>..., isWrong: Bool = false, breakingOffAfter breaks: [Int] = [],
        ignoresEnd: Bool = false
    ) async throws -> [Range<Int>] {
        let digest = Digest(of: Self.body)
        let pieces = PartialPieceStore()
        let start = parts[0].lowerBound / Self.piece * Self.piece
        let range = start..<min(start + Self.piece, Self.body.count)
        var piece = PartialPiece(
            Int64(range.lowerBound)..<Int64(range.upperBound),
            digest: PieceListStore.digest(Array(Self.body[range])))
        for part in parts {
            piece.add(Self.body[part].map { isWrong ? ~$0 : $0 }, at: Int64(part.lowerBound))
        }
        pieces.keep(piece, of: .digest(digest))
        var policy = TransferPolicy()
        policy.retryPauses = [.milliseconds(1)]
        let source = Source(breakingOffAfter: breaks, ignoresEnd: ignoresEnd)
        let name = try ReferenceName("test/body")
        let order = FetchRequest(
            name: name, expected: digest, limit: .max, sources: [Fallback(source)],
            verifier: { DigestVerifier() })
        try await withDelivery(policy, peers: Peers(begunPieces: pieces)) { coordinator in
            #expect(await coordinator.bring(order) == nil)
            let object = try #require(try await coordinator.store.object(digest))
            #expect(try await object.read(0..<object.size) == Self.body)
        }
        return source.asked
    }

    @Test func resumesPieceAtInterruptedOffset() async throws {
        let found = try await asked(having: 0..<700_000)
        #expect(found == [700_000..<Self.piece, Self.rest])
    }

    @Test func requestsOnlyGapsOfPieceWhosePartsArrivedOutOfOrder() async throws {
        let found = try await asked(having: 100_000..<300_000, 400_000..<Self.piece)
        #expect(found == [0..<100_000, 300_000..<400_000, Self.rest])
    }

    @Test func keepsReadingFromSourceThatSendsMoreThanGap() async throws {
        let found = try await asked(having: 0..<300_000, 400_000..<Self.piece, ignoresEnd: true)
        #expect(found == [300_000..<Self.body.count])
    }

    @Test func refetchesWholePieceAfterHashMismatch() async throws {
        let found = try await asked(having: 0..<700_000, isWrong: true)
        #expect(found == [700_000..<Self.piece, 0..<Self.piece, Self.rest])
    }

    @Test func extendsPieceAcrossRepeatedSourceDisconnects() async throws {
        let found = try await asked(
            having: 0..<100_000, breakingOffAfter: [Int](repeating: 150_000, count: 6))
        let starts: [Int] = (0...6).map { 100_000 + 150_000 * $0 }
        #expect(found == starts.map { $0..<Self.piece } + [Self.rest])
    }

    @Test func reusesPartialPieceInMiddleOfBody() async throws {
        let (start, end) = (Self.piece + 300_000, Self.piece + 900_000)
        let found = try await asked(having: start..<end, breakingOffAfter: [start])
        let second = 2 * Self.piece
        #expect(found == [0..<Self.body.count, end..<second, second..<Self.body.count])
    }
}
