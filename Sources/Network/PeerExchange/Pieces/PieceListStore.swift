internal import ChunkStore
package import Gossip
package import Support
internal import Synchronization

/// The piece lists that this node can serve: its own, and those of other nodes for
/// bodies that it is fetching from peers.
package final class PieceListStore: Sendable {
    /// The maximum number of bodies whose lists are kept.
    private static let limit = 256
    /// How long a list is forwarded after its transfer.
    private static let retention = Duration.seconds(10)

    /// A list that another node has signed.
    private struct Forwarded {
        var parts: [PieceList.Part] = []
        /// Set when the transfer has ended.
        var retired: (until: ContinuousClock.Instant, isVoid: @Sendable () -> Bool)?

        var count: Int { parts.last.map(Self.end) ?? 0 }

        private static func end(of part: PieceList.Part) -> Int { part.first + part.digests.count }

        /// Joins the digests after the first `known`. A part's signature covers all digests up to its last.
        func part(after known: Int) -> PieceList.Part? {
            let start = parts.partitioningIndex { Self.end(of: $0) > known }
            let joined = parts[start...].prefix { Self.end(of: $0) <= known + PieceList.partLimit }
            guard let first = joined.first, let last = joined.last else { return nil }
            return PieceList.Part(
                transfer: last.transfer, size: last.size, signer: last.signer, kind: last.kind, first: known,
                digests: Array(joined.flatMap(\.digests).dropFirst(known - first.first)),
                signature: last.signature)
        }
    }

    private struct State {
        var own: [TransferKey: OwnPieceList] = [:]
        var order: [TransferKey] = []
        var others: [TransferKey: Forwarded] = [:]
    }

    private let credentials: ClusterCredentials
    private let state = Mutex(State())
    private let clock: any MonotonicClock

    package init(credentials: ClusterCredentials, clock: any MonotonicClock = ContinuousClock()) {
        self.credentials = credentials
        self.clock = clock
    }

    /// Stores a part that another node signed, for a body that this node is still fetching.
    package func note(_ part: PieceList.Part) {
        state.withLock { state in
            if part.first == 0 { state.others[part.transfer] = Forwarded() }
            if state.others[part.transfer]?.count == part.first {
                state.others[part.transfer]?.parts.append(part)
            }
        }
    }

    /// Discards the parts of a running transfer, which is about to read another list.
    package func forget(_ transfer: TransferKey) { state.withLock { $0.others[transfer] = Forwarded() } }

    /// Discards the hashes that this node has computed from bytes that may be damaged.
    func forgetOwn(_ transfer: TransferKey) {
        state.withLock { state in
            state.own[transfer] = nil
            state.order.removeAll { $0 == transfer }
        }
    }

    /// Keeps the parts of an ended transfer for the peers that are still reading them. A list with another signer
    /// would make them start over, and this node would have to hash the body again.
    /// - Parameter isVoid: returns whether the download has failed.
    package func retire(_ transfer: TransferKey, isVoid: @escaping @Sendable () -> Bool) {
        let now = clock.now
        state.withLock { state in
            state.others[transfer]?.retired = (now + Self.retention, isVoid)
            // Nobody needs several requests for a list of one piece.
            if state.others[transfer]?.parts.first?.size ?? 0 <= PeerExchange.pieceLength {
                state.others[transfer] = nil
            }
            state.others = state.others.filter { $0.value.retired.map { $0.until > now } ?? true }
        }
    }

    /// Returns the part after the first `known` digests, covering the present bytes of `body`, or nil if no
    /// further digest is available yet. It takes at most a second, however slow the body is to read.
    /// - Parameter allowsStates: whether the peer takes a body's states. Otherwise, the pieces are hashed for it.
    package func part(of body: any LocalBody, after known: Int, allowsStates: Bool = false) async throws
        -> PieceList.Part?
    {
        guard let size = body.metadata.size else { return nil }
        let front =
            body.isComplete ? size : body.present.first.map { $0.lowerBound == 0 ? $0.upperBound : 0 } ?? 0
        if let other = state.withLock({ $0.others[body.transfer] }) {
            let isCurrent = other.retired.map {
                $0.until > clock.now && !$0.isVoid() && !body.isFed
                    && Int64(other.count) * PeerExchange.pieceLength >= front
            }
            if isCurrent ?? true {
                if allowsStates || other.parts.first?.kind != .states { return other.part(after: known) }
                // This node would be blamed for signing hashes of bytes that only another node vouches for.
                guard body.isComplete else { return nil }
            }
        }
        let pieceCount = PieceList.pieceCount(of: size)
        guard known < pieceCount else { return nil }
        let present = front >= size ? pieceCount : Int(front / PeerExchange.pieceLength)
        let count = min(known + PieceList.partLimit, present)
        var list = PieceList(transfer: body.transfer, size: size, signer: credentials.id, kind: .states)
        if allowsStates, let states = try await body.pieceStates() {
            for state in states.ends.prefix(count) { list.append(state) }
        } else {
            list = try await ownList(of: body, size: size)
                .list(upTo: count, of: body, known: known, clock: clock)
        }
        guard list.digests.count > known else { return nil }
        return list.part(from: known, in: credentials.cluster, key: credentials.key)
    }

    /// Returns whether this node is computing further digests of a body.
    func isHashing(_ transfer: TransferKey) -> Bool {
        state.withLock { $0.own[transfer] }?.isHashing ?? false
    }

    private func ownList(of body: any LocalBody, size: Int64) -> OwnPieceList {
        let transfer = body.transfer
        let hasFailed = body.hasFailed
        return state.withLock { state in
            if let own = state.own[transfer], !own.isVoid { return own }
            let own = OwnPieceList(
                PieceList(transfer: transfer, size: size, signer: credentials.id), isVoid: hasFailed)
            if state.own.updateValue(own, forKey: transfer) == nil { state.order.append(transfer) }
            if state.order.count > Self.limit { state.own[state.order.removeFirst()] = nil }
            return own
        }
    }

    package static func digest(_ bytes: [UInt8]) -> [UInt8] { SHA256.hash(bytes) }
}
