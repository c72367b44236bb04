internal import ChunkStore
package import Gossip
internal import Synchronization

/// The bytes received for pieces that are not complete yet. Peers that wait for the body use them to see
/// progress and to copy slow pieces.
///
/// The task that fetches a body binds an instance (`$current.withValue`), and the code that assembles its
/// pieces reads it from there.
package final class ArrivingBytes: Sendable {
    @TaskLocal package static var current: ArrivingBytes?

    private let bytes = Atomic<Int64>(0)
    /// Keyed by start offset.
    private let pieces = Mutex<[Int64: PartialPiece]>([:])
    private let suspected = Mutex<[PartialPiece.Given]>([])

    private let signers = Mutex<Set<NodeID>?>([])
    private let supplied = Atomic(true)
    private let failed = Atomic(false)

    package init() {}

    /// False once the peers have no more bytes and receive none.
    package var isSupplied: Bool {
        get { supplied.load(ordering: .relaxed) }
        set { supplied.store(newValue, ordering: .relaxed) }
    }

    /// Whether the download has failed, so that the piece list that it used may be wrong.
    package var hasFailed: Bool {
        get { failed.load(ordering: .relaxed) }
        set { failed.store(newValue, ordering: .relaxed) }
    }

    /// The members on whose word pieces are accepted, or nil if one of them passes on the bytes of an unknown member.
    /// A member is listed before the first such piece is written.
    package var vouchers: Set<NodeID>? { signers.withLock { $0 } }

    /// Records the signer of the piece list in a response.
    func noteList(in found: FindResponse, from node: NodeID) {
        guard let signer = found.pieces?.signer else { return }
        signers.withLock { signers in
            signers?.insert(signer)
            if signer == node, !found.isComplete, case .peers = found.metadata.origin { signers = nil }
        }
    }

    package var count: Int64 { max(0, bytes.load(ordering: .relaxed)) }

    /// - Parameter count: negative for bytes whose piece is now complete or was lost.
    package func add(_ count: Int64) { bytes.wrappingAdd(count, ordering: .relaxed) }

    package func hold(_ piece: PartialPiece) { pieces.withLock { $0[piece.range.lowerBound] = piece } }

    package func release(_ piece: PartialPiece) { pieces.withLock { $0[piece.range.lowerBound] = nil } }

    /// Records the sources of the parts of a piece that failed verification.
    package func markSuspect(_ piece: PartialPiece) {
        let given = piece.given
        suspected.withLock { $0 += given }
    }

    /// Removes and returns the suspect parts, for a caller that knows the correct bytes.
    package func drainSuspected() -> [PartialPiece.Given] {
        suspected.withLock { suspected in
            defer { suspected = [] }
            return suspected
        }
    }

    /// Returns the unverified bytes of a range within one piece, or nil if they are not present.
    package func read(_ range: Range<Int64>) -> [UInt8]? {
        let start = range.lowerBound / PeerExchange.pieceLength * PeerExchange.pieceLength
        return pieces.withLock { $0[start] }?.bytes(range)
    }
}
