internal import Gossip

/// The state of one peer in a fetch: the pieces that it has, and how many requests to it may be outstanding.
struct FetchPeer: Sendable {
    let node: NodeID
    /// Whether the peer has each piece.
    var has: [Bool]
    /// The peer's byte ranges when their growth last counted as progress.
    var counted: [Range<Int64>] = []
    var isWhole = false
    var isDropped = false
    /// The number of outstanding piece requests.
    var outstanding = 0
    /// The limit on outstanding requests: the number of pieces that the peer sends in a second, or two until
    /// its rate is known.
    private var window = 2
    private var lastArrival = GossipTime()
    /// The number of consecutive failures.
    private(set) var failures = 0
    private var notBefore = GossipTime()

    init(node: NodeID, pieceCount: Int) {
        self.node = node
        has = [Bool](repeating: false, count: pieceCount)
    }

    /// Returns whether another piece may be requested from the peer.
    /// - Parameter limit: the maximum number of outstanding requests.
    func isFree(limit: Int, now: GossipTime) -> Bool {
        !isDropped && outstanding < min(window, limit) && notBefore <= now
    }

    /// - Parameter since: when the piece was requested, or nil if that is unknown.
    mutating func sent(since: GossipTime?, limit: Int, now: GossipTime) {
        failures = 0
        if let since {
            // Exclude the time that earlier pieces took after this one was requested.
            let took = (now - max(since, lastArrival)) / .seconds(1)
            window = max(1, min(limit, Int((1 / max(took, 0.001)).rounded())))
        }
        lastArrival = now
    }

    /// - Parameter pause: the backoff that the peer requested, or nil if the request failed.
    mutating func failed(pause: Duration?, now: GossipTime) {
        notBefore = now + (pause ?? .milliseconds(100))
        if pause == nil { failures += 1 }
    }
}
