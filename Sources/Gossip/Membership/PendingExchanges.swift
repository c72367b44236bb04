/// Tracks the TCP requests that are waiting for a response.
struct PendingExchanges: Sendable {
    enum Purpose: Sendable {
        case membershipSync(at: Endpoint)
        /// A membership sync with the sender of a beacon.
        case beacon(at: Endpoint)
        /// A membership sync at the advertised address of a member that a beacon has located elsewhere.
        case addressCheck(of: NodeID, at: Endpoint)
        /// A page of a member's inventory.
        case page(of: Int)
        /// A batch in a member's tunnel.
        case datagrams(to: NodeTag)
    }

    private struct Exchange: Sendable {
        let token: UInt64
        let purpose: Purpose
        let until: GossipTime
    }

    private static let timeout = Duration.seconds(20)

    /// In order of start time, and therefore of deadline.
    private var running: [Exchange] = []
    private var nextToken: UInt64 = 1

    var nextWake: GossipTime { running.first?.until ?? .distantFuture }

    /// - Returns: the token that identifies the response.
    mutating func begin(_ purpose: Purpose, now: GossipTime) -> UInt64 {
        defer { nextToken += 1 }
        running.append(Exchange(token: nextToken, purpose: purpose, until: now + Self.timeout))
        return nextToken
    }

    /// - Returns: the purpose of the request, or nil if it is no longer pending.
    mutating func end(_ token: UInt64) -> Purpose? {
        running.firstIndex { $0.token == token }.map { running.remove(at: $0).purpose }
    }

    /// Returns the tokens of the requests that have timed out.
    func overdue(now: GossipTime) -> [UInt64] { running.filter { now >= $0.until }.map(\.token) }
}
