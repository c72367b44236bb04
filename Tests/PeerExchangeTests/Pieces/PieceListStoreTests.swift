import Gossip
import PeerExchange
import ServerTesting
import Support
import Synchronization
import Testing

/// What a node signs for its own bytes, while they come in and once they are held.
@Suite("A node's own piece lists") struct PieceListStoreTests {
    /// What became of a transfer.
    private final class Fate: Sendable {
        let isFailure = Mutex(false)
    }

    /// Three pieces that repeat one byte, under the same digest whichever it is.
    private final class Body: LocalBody {
        static let count = 3
        private static let size = Int64(count) * PeerExchange.pieceLength

        let metadata = ContentMetadata(
            digest: Digest(of: []), size: size, access: .public, verified: .verified,
            origin: .upstream("upstream"),
            learned: TrustedClock.build, checked: TrustedClock.build)
        let transfer = TransferKey.digest(Digest(of: []))
        let present: [Range<Int64>]
        private let byte: UInt8
        private let fate: Fate?
        /// Pieces that were read.
        let reads = Mutex(0)

        /// - Parameter fate: of the transfer that brings it; nil = it is held.
        init(of byte: UInt8, pieces: Int = count, fate: Fate? = nil) {
            (self.byte, self.fate) = (byte, fate)
            present = [0..<Int64(pieces) * PeerExchange.pieceLength]
        }

        var isComplete: Bool { fate == nil }
        var isFed: Bool { fate != nil }
        var hasFailed: @Sendable () -> Bool { { [fate] in fate?.isFailure.withLock { $0 } ?? false } }

        func read(_ range: Range<Int64>) async throws -> [UInt8] {
            reads.withLock { $0 += 1 }
            return [UInt8](repeating: byte, count: range.count)
        }

        func waitForMore(than count: Int64, within timeout: Duration) async {}

        /// The digests of all its pieces.
        var digests: [[UInt8]] {
            let piece = [UInt8](repeating: byte, count: Int(PeerExchange.pieceLength))
            return [[UInt8]](repeating: PieceListStore.digest(piece), count: Self.count)
        }
    }

    private let pieceLists: PieceListStore

    init() throws {
        pieceLists = PieceListStore(credentials: try TestRoot().credentials(), clock: ManualClock())
    }

    @Test(arguments: [false, true])
    func discardsListOfEarlierCorruptDownload(isCached: Bool) async throws {
        let fate = Fate()
        let wrong = Body(of: 1, fate: fate)
        #expect(try await pieceLists.part(of: wrong, after: 0)?.digests == wrong.digests)
        fate.isFailure.withLock { $0 = true }
        let right = Body(of: 2, fate: isCached ? nil : Fate())
        #expect(try await pieceLists.part(of: right, after: 0)?.digests == right.digests)
    }

    @Test func continuesListAfterVerificationWithoutRereading() async throws {
        let coming = Body(of: 1, pieces: 2, fate: Fate())
        #expect(try await pieceLists.part(of: coming, after: 0)?.digests.count == 2)
        let cached = Body(of: 1)
        let rest = try await pieceLists.part(of: cached, after: 2)
        #expect(rest?.first == 2 && rest?.digests == [cached.digests[2]])
        #expect(cached.reads.withLock { $0 } == 1)
    }

    @Test func forwardsJoinedPartsUntilDownloadFails() async throws {
        let (body, signer, fate) = (Body(of: 1), try TestRoot().credentials(), Fate())
        var list = PieceList(transfer: body.transfer, size: body.metadata.size ?? 0, signer: signer.id)
        var reader = list
        for (number, digest) in body.digests.enumerated() {
            list.append(digest)
            pieceLists.note(list.part(from: number, in: signer.cluster, key: signer.key))
        }
        pieceLists.retire(body.transfer) { fate.isFailure.withLock { $0 } }
        let joined = try #require(try await pieceLists.part(of: body, after: 0))
        let isValid = reader.extend(with: joined, in: signer.cluster)
        #expect(isValid && reader == list)
        #expect(try await pieceLists.part(of: body, after: 1)?.digests.count == 2)
        #expect(body.reads.withLock { $0 } == 0)
        fate.isFailure.withLock { $0 = true }
        #expect(try await pieceLists.part(of: Body(of: 2), after: 0)?.digests == Body(of: 2).digests)
    }
}
