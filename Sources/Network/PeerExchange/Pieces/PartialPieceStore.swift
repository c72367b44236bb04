package import Gossip
package import Support
internal import Synchronization

/// Keeps the received parts of pieces that were interrupted by a WAN outage or a failed source, so that they
/// need not cross the WAN again, whichever source sends the rest.
///
/// If the signed piece list has a digest for a piece, no part of it is written until the whole piece matches.
package final class PartialPieceStore: Sendable {
    private struct Key: Hashable {
        let transfer: TransferKey
        let start: Int64
        /// Nil for a piece that can be resumed from any source.
        let peer: NodeID?
    }

    private static let timeout = Duration.seconds(600)

    private let pieces = Mutex(ExpiringCache<Key, PartialPiece>(limit: 16))
    private let clock: any MonotonicClock

    package init(clock: any MonotonicClock = ContinuousClock()) { self.clock = clock }

    /// - Parameter peer: the peer that sent all the parts, and the only one from which the piece may be
    ///   resumed.
    package func keep(_ piece: PartialPiece, of transfer: TransferKey, from peer: NodeID? = nil) {
        guard piece.count > 0 else { return }
        let key = Key(transfer: transfer, start: piece.range.lowerBound, peer: peer)
        pieces.withLock { pieces in
            let now = clock.now
            guard pieces.value(for: key, now: now)?.count ?? 0 < piece.count else { return }
            pieces.set(piece, for: key, until: now + Self.timeout)
        }
    }

    /// Returns how many bytes are kept of the piece that begins at `start`.
    package func byteCount(of transfer: TransferKey, at start: Int64) -> Int64 {
        let key = Key(transfer: transfer, start: start, peer: nil)
        return pieces.withLock { $0.value(for: key, now: clock.now)?.count ?? 0 }
    }

    /// Removes and returns the partial piece that begins at `start`.
    package func remove(_ transfer: TransferKey, at start: Int64, from peer: NodeID? = nil) -> PartialPiece? {
        let key = Key(transfer: transfer, start: start, peer: peer)
        return pieces.withLock { pieces in
            defer { pieces.remove(key) }
            return pieces.value(for: key, now: clock.now)
        }
    }
}
