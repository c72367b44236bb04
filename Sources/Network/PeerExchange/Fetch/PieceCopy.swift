package import Gossip
internal import Support

/// Copies a slowly arriving piece from a member of this zone as it grows, so that the received part need not
/// cross the WAN again if that member fails.
package struct PieceCopy: Sendable {
    /// A piece that completes within this time is not copied.
    private static let timeout = Duration.seconds(1)
    /// The minimum number of new bytes worth a request.
    private static let step: Int64 = 16 << 10

    private let size: Int64
    package private(set) var parts: PartialPiece?
    private var since = GossipTime()
    private var isAsking = false

    package init(size: Int64) { self.size = size }

    /// Returns the range to request from a member that has `present`, or nil if there is none yet. The caller
    /// must call `took` afterwards.
    package mutating func next(_ present: [Range<Int64>], now: GossipTime) -> Range<Int64>? {
        let begun = present.first { $0.upperBound % PeerExchange.pieceLength != 0 && $0.upperBound < size }
        guard !isAsking, let begun else { return nil }
        let piece = PieceList.range(of: Int(begun.upperBound / PeerExchange.pieceLength), size: size)
        guard begun.lowerBound <= piece.lowerBound else { return nil }
        guard let parts, parts.range == piece else {
            (parts, since) = (PartialPiece(piece), now)
            return nil
        }
        guard now - since >= Self.timeout, begun.upperBound - parts.contiguousEnd >= Self.step else {
            return nil
        }
        isAsking = true
        return parts.contiguousEnd..<begun.upperBound
    }

    /// - Parameters:
    ///   - bytes: nil if the member did not serve them, which pauses further requests for a while.
    ///   - member: the member that received the request.
    package mutating func record(
        _ bytes: [UInt8]?, at start: Int64, from member: NodeID? = nil, now: GossipTime
    ) {
        isAsking = false
        if let bytes { parts?.add(bytes, at: start, from: member) } else { since = now }
    }
}
