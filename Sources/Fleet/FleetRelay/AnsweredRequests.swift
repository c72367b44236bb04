import Gossip

/// The latest sealed requests of each node that change something, so that a copy of one is not processed again.
package struct AnsweredRequests: Sendable {
    /// A node sends few such requests: receipts, returned lists, diagnostic answers and requests for certificates.
    private static let limitPerNode = 64

    /// By the node's key, oldest first: the fingerprints of the requests' secrets.
    private var fingerprints: [String: [UInt64]] = [:]

    package init() {}

    /// - Parameter secret: the random secret of the request.
    /// - Returns: false if the request was already noted.
    @discardableResult
    package mutating func note(secret: [UInt8], of node: String) -> Bool {
        let fingerprint = Blake2b.hash(secret, count: 16).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
        let known = fingerprints[node] ?? []
        guard !known.contains(fingerprint) else { return false }
        fingerprints[node] = known.suffix(Self.limitPerNode - 1) + [fingerprint]
        return true
    }
}
