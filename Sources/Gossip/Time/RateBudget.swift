/// A token bucket whose burst size equals its rate per second.
package struct RateBudget: Sendable {
    private var tokens: Double?
    private var last = GossipTime()

    package init() {}

    /// Returns whether a token is available, without consuming it.
    package mutating func hasRoom(rate: Int, now: GossipTime) -> Bool {
        let rate = Double(rate)
        let refilled = (tokens ?? rate) + (now - last) / .seconds(1) * rate
        last = now
        let available = min(rate, refilled)
        tokens = available
        return available >= 1
    }

    /// Consumes a token if one is available.
    package mutating func consume(rate: Int, now: GossipTime) -> Bool {
        guard hasRoom(rate: rate, now: now) else { return false }
        tokens = tokens.map { $0 - 1 }
        return true
    }
}
