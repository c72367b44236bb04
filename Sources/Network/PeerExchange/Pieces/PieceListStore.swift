internal import ChunkStore
package import Gossip
internal import Support
internal import Synchronization

/// The piece lists that this node can serve: its own, computed on first request, and those of other nodes for
/// bodies that it is still fetching from peers.
package final class PieceListStore: Sendable {
    /// The maximum number of bodies whose lists are kept.
    private static let limit = 256

    private struct Own {
        let list: PieceList
        /// Whether the list describes a failed transfer. Later bytes under the same key may differ.
        let isVoid: @Sendable () -> Bool
    }

    private struct State {
        var own: [TransferKey: Own] = [:]
        var order: [TransferKey] = []
        /// The signed parts of the lists of bodies being fetched from peers.
        var others: [TransferKey: [PieceList.Part]] = [:]
    }

    private let credentials: ClusterCredentials
    private let state = Mutex(State())

    package init(credentials: ClusterCredentials) { self.credentials = credentials }

    /// Stores a part that another node signed, for a body that this node is still fetching.
    package func note(_ part: PieceList.Part) {
        state.withLock { $0.others[part.transfer, default: []].append(part) }
    }

    package func forget(_ transfer: TransferKey) { state.withLock { $0.others[transfer] = nil } }

    /// Returns the part after the first `known` digests, covering the present bytes of `body`, or nil if no
    /// further digest is available yet.
    package func part(of body: any LocalBody, after known: Int) async throws -> PieceList.Part? {
        let others = state.withLock { $0.others[body.transfer] }
        if let others { return others.first { $0.first == known } }
        guard let size = body.metadata.size else { return nil }
        let own = state.withLock { $0.own[body.transfer] }
        var list =
            own.flatMap { $0.isVoid() ? nil : $0.list }
            ?? PieceList(transfer: body.transfer, size: size, signer: credentials.id)
        guard known < list.pieceCount else { return nil }
        let front =
            body.isComplete ? size : body.present.first.map { $0.lowerBound == 0 ? $0.upperBound : 0 } ?? 0
        while list.digests.count < known + PieceList.partLimit, list.digests.count < list.pieceCount {
            let range = PieceList.range(of: list.digests.count, size: size)
            guard range.upperBound <= front else { break }
            list.append(Self.digest(try await body.read(range)))
        }
        keep(Own(list: list, isVoid: body.hasFailed))
        guard list.digests.count > known else { return nil }
        return list.part(from: known, in: credentials.cluster, key: credentials.key)
    }

    private func keep(_ own: Own) {
        let transfer = own.list.transfer
        state.withLock { state in
            if let known = state.own[transfer] {
                if known.isVoid() || known.list.digests.count < own.list.digests.count {
                    state.own[transfer] = own
                }
                return
            }
            state.own[transfer] = own
            state.order.append(transfer)
            if state.order.count > Self.limit { state.own[state.order.removeFirst()] = nil }
        }
    }

    package static func digest(_ bytes: [UInt8]) -> [UInt8] { SHA256.hash(bytes) }
}
