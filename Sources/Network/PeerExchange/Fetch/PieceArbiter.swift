package import Gossip

/// A pure state machine that tracks the expected digests of a body's pieces and decides which peer is at
/// fault for a mismatch (docs/reference/copies.md).
///
/// One peer at a time supplies the signed piece list. Any other peer whose bytes do not match the list is
/// suspended until another peer's bytes decide: matching bytes convict the suspended peer, and the same
/// mismatching bytes convict the peers that vouched for the digest.
package struct PieceArbiter: Sendable {
    /// The result of reading a part of a piece list.
    package enum Reading: Hashable, Sendable {
        /// The part is not from the supplier, or does not continue its previous parts.
        case ignored
        /// - Parameter isNews: the part contains new digests.
        case taken(isNews: Bool)
        /// The supplier switched between relaying another node's list and signing its own, or between the kinds
        /// of lists, so its list must be read again from the start.
        case signedByAnother
        /// The part has an invalid signature or differs from another peer's list. Only the complete body can
        /// show which list is wrong; the supplier must be dropped.
        case refused
        /// The part differs from pieces already written under another list, so the lists cannot describe the
        /// same body.
        case contradicts
    }

    /// The decision when a piece does not match the digest that it was requested with.
    package enum Ruling: Hashable, Sendable {
        /// The digest has been withdrawn in the meantime.
        case moot
        /// Either the sender or the list is wrong. The sender is suspended until another peer's bytes decide.
        case accused
        /// The list or its supplier is wrong, so another supplier is needed.
        case withdrawn(Withdrawal)
    }

    package struct Withdrawal: Hashable, Sendable {
        /// The peers at fault, which are dropped.
        package let badPeers: [NodeID]
        /// The peers at fault that had not been convicted before.
        package let convicted: [NodeID]
        /// The peers that were not at fault, which may be used again.
        package let cleared: [NodeID]

        package init(badPeers: [NodeID], convicted: [NodeID], cleared: [NodeID]) {
            (self.badPeers, self.convicted, self.cleared) = (badPeers, convicted, cleared)
        }
    }

    private struct Known: Sendable {
        let digest: [UInt8]
        /// The peer that first supplied the digest.
        let trafficSource: NodeID
    }

    private struct Accused: Sendable {
        let piece: Int
        let node: NodeID
        /// The digest of the bytes that the peer sent.
        let digest: [UInt8]
    }

    /// The maximum number of signer changes per supplier. The node that a supplier follows does not fail more
    /// often than this in one transfer.
    private static let changeLimit = 3

    private let transfer: TransferKey
    private let size: Int64
    private let cluster: ClusterID
    private var known: [Known] = []
    /// The part of the current supplier's list read so far.
    private var list: PieceList?
    /// The number of times that the supplier's list changed its signer.
    private var changes = 0
    private var written: [Int: [UInt8]] = [:]
    private var accused: [Accused] = []
    private var convicted: Set<NodeID> = []
    /// The peer that supplies the list.
    package private(set) var supplier: NodeID?

    package init(transfer: TransferKey, size: Int64, cluster: ClusterID, supplier: NodeID?) {
        (self.transfer, self.size, self.cluster) = (transfer, size, cluster)
        self.supplier = supplier
    }

    /// The number of pieces with a known digest, which can be requested.
    package var digestCount: Int { known.count }
    /// The number of digests received from the current supplier.
    package var readCount: Int { list?.digests.count ?? 0 }

    /// Whether a list of states could be compared with the known digests.
    var acceptsStates: Bool { known.first?.digest.count != PieceList.digestByteCount }

    /// Whether the pieces are verified against the supplier's list, and not against an earlier one of the other kind.
    var isListChecked: Bool {
        let length = list?.checksums.first?.count
        return known.allSatisfy { $0.digest.count == length }
            && written.values.allSatisfy { $0.count == length }
    }

    /// Returns an element of `PieceList.checksums`.
    package func digest(of piece: Int) -> [UInt8]? {
        known.indices.contains(piece) ? known[piece].digest : nil
    }

    // MARK: the list

    /// Restarts the list with another supplier. The known digests stay valid unless they are contradicted.
    package mutating func switchSupplier(to supplier: NodeID?) {
        self.supplier = supplier
        (list, changes) = (nil, 0)
    }

    package mutating func read(_ part: PieceList.Part, from node: NodeID) -> Reading {
        guard node == supplier else { return .ignored }
        if let list, part.signer != list.signer || part.kind != list.kind {
            changes += 1
            guard changes <= Self.changeLimit else { return .refused }
            self.list = nil
            return .signedByAnother
        }
        var next = list ?? PieceList(transfer: transfer, size: size, signer: part.signer, kind: part.kind)
        guard part.first == next.digests.count else { return .ignored }
        guard next.extend(with: part, in: cluster),
            zip(next.checksums, known).allSatisfy({ Self.agree($0, $1.digest) })
        else { return .refused }
        guard written.allSatisfy({ next.digests.count <= $0 || Self.agree(next.checksums[$0], $1) }) else {
            return .contradicts
        }
        list = next
        let fresh = next.checksums.dropFirst(known.count)
        known += fresh.map { Known(digest: $0, trafficSource: node) }
        return .taken(isNews: !fresh.isEmpty)
    }

    /// Checksums from lists of different kinds cannot be compared.
    private static func agree(_ a: [UInt8], _ b: [UInt8]) -> Bool { a.count != b.count || a == b }

    // MARK: pieces

    /// Records a piece that matched the digest that it was requested with.
    /// - Parameter wrongSenders: the peers that sent different bytes for a part of it.
    /// - Returns: the newly convicted peers, which sent different bytes for this piece.
    package mutating func wrote(_ piece: Int, by digest: [UInt8], wrongSenders: [NodeID] = []) -> [NodeID] {
        written[piece] = digest
        guard digest == self.digest(of: piece) else { return [] }
        let badPeers = accused.filter { $0.piece == piece }.map(\.node) + wrongSenders
        accused.removeAll { $0.piece == piece }
        return badPeers.filter { convicted.insert($0).inserted }
    }

    /// Handles a piece that does not match the digest that it was requested with.
    /// - Parameter actual: the digest of the bytes received.
    package mutating func differs(
        _ piece: Int, from node: NodeID, by digest: [UInt8], actual: [UInt8]
    ) -> Ruling {
        guard digest == self.digest(of: piece) else { return .moot }
        let isVouched = readCount > piece && list?.checksums[piece] == digest
        // The supplier's bytes do not match its own list.
        if node == supplier, isVouched { return withdraw(by: [node], clearing: accused.map(\.node)) }
        guard accused.contains(where: { $0.piece == piece && $0.node != node && $0.digest == actual }) else {
            accused.append(Accused(piece: piece, node: node, digest: actual))
            return .accused
        }
        // Two peers agree on bytes that contradict the list.
        let trafficSource = known[piece].trafficSource
        var badPeers = [trafficSource]
        if isVouched, let supplier, supplier != trafficSource { badPeers.append(supplier) }
        return withdraw(by: badPeers, clearing: accused.map(\.node) + [node])
    }

    private mutating func withdraw(by badPeers: [NodeID], clearing nodes: [NodeID]) -> Ruling {
        var cleared: [NodeID] = []
        for node in nodes where !badPeers.contains(node) && !cleared.contains(node) { cleared.append(node) }
        (known, list, accused) = ([], nil, [])
        let convicted = badPeers.filter { self.convicted.insert($0).inserted }
        return .withdrawn(Withdrawal(badPeers: badPeers, convicted: convicted, cleared: cleared))
    }
}
