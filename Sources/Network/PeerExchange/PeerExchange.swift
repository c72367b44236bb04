internal import FetchPlanning

/// Constants of the protocol that moves content between nodes, which covers the handshake, encrypted frames,
/// serving and fetch planning (Sources/Gossip/wire-formats.md).
package enum PeerExchange {
    /// The size of a piece in bytes: the largest range of a blob in one response, and the unit of parallel
    /// transfer.
    package static let pieceLength: Int64 = FetchPlan.pieceLength
    /// The maximum size of a body. A larger size from a peer is bad data and could overflow calculations.
    package static let sizeLimit: Int64 = 1 << 50
}
