internal import Gossip
package import NIOCore
internal import Synchronization

/// Limits the rate and the concurrency of handshakes per address, so that no address can occupy all slots
/// (Sources/Gossip/wire-formats.md).
package final class HandshakeLimiter: Sendable {
    private struct Source {
        var tokens: Double
        var last: ContinuousClock.Instant
        var running = 0
    }

    private struct State {
        var sources: [String: Source] = [:]
        var running = 0
    }

    private let rate: Double
    private let atOnce: Int
    private let atOnceOfOne: Int
    private static let addressLimit = 4096
    private let state = Mutex(State())

    package init(perSecond: Int = 20, atOnce: Int = 64, atOnceOfOne: Int = 24) {
        rate = Double(perSecond)
        self.atOnce = atOnce
        self.atOnceOfOne = atOnceOfOne
    }

    /// Returns the key by which an address is limited: an IPv4 address, or the /64 prefix of an IPv6 host on
    /// another network.
    /// - Parameter own: this machine's address. Hosts in the same /64 are limited individually.
    package static func source(_ address: SocketAddress?, own: SocketAddress? = nil) -> String {
        guard let bytes = address.flatMap({ Endpoint($0) })?.address else { return "" }
        guard bytes.count == 16, own.flatMap({ Endpoint($0) })?.address.prefix(8) != bytes.prefix(8) else {
            return "\(bytes)"
        }
        return "\(bytes.prefix(8))"
    }

    /// Returns whether another handshake may start. If so, the caller must call `end` afterwards.
    package func begin(_ address: String, now: ContinuousClock.Instant = .now) -> Bool {
        state.withLock { state in
            guard state.running < atOnce else { return false }
            var source = state.sources[address] ?? Source(tokens: rate, last: now)
            source.tokens = min(rate, source.tokens + (now - source.last) / .seconds(1) * rate)
            source.last = now
            defer { state.sources[address] = source }
            if state.sources.count >= Self.addressLimit {
                let rate = rate
                state.sources = state.sources.filter {
                    $0.value.running > 0 || (now - $0.value.last) / .seconds(1) * rate < rate
                }
            }
            guard source.running < atOnceOfOne, source.tokens >= 1 else { return false }
            source.tokens -= 1
            source.running += 1
            state.running += 1
            return true
        }
    }

    package func end(_ address: String) {
        state.withLock { state in
            state.running -= 1
            state.sources[address]?.running -= 1
        }
    }
}
