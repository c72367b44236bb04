internal import FetchPlanning
internal import Glibc
internal import Gossip

/// Counts the routers on the way to a TCP port, by beginning handshakes with limited numbers of hops.
///
/// It needs no privileges, and passes the firewalls that real connections pass. A handshake is reset before its last
/// step, so the server's program sees no connection.
struct HopProbe {
    private static let firstLimits = [2, 3, 4, 5, 8, 12, 16, 32]

    let target: Endpoint

    /// Returns nil if the port does not respond.
    func distance() async -> UpstreamDistance? {
        var limits = Self.firstLimits
        guard var best = await least(of: limits, within: .seconds(1)) else { return nil }
        var failed = 1
        while true {
            failed = max(failed, limits.filter { $0 < best.hops }.max() ?? 0)
            let open = failed + 1..<Int(best.hops)
            guard !open.isEmpty else { return best }
            limits = Array(stride(from: open.lowerBound, to: open.upperBound, by: (open.count + 3) / 4))
            best = await least(of: limits, within: best.roundTrip * 3 / 2 + .milliseconds(10)) ?? best
        }
    }

    /// Returns the least of the ascending hop limits with which the target responds in time.
    func least(of limits: [Int], within timeout: Duration) async -> UpstreamDistance? {
        var sockets: [(hops: Int, descriptor: Int32)] = []
        defer { for socket in sockets { close(socket.descriptor) } }
        var waiting = limits[...]
        var best: UpstreamDistance?
        var deadline = ContinuousClock.now + timeout
        while !Task.isCancelled {
            if best == nil, let hops = waiting.popFirst() {
                guard let descriptor = target.connectSocket(SOCK_STREAM, prepare: { prepare($0, hops: hops) })
                else { return nil }
                sockets.append((hops, descriptor))
            }
            let isLate = ContinuousClock.now >= deadline
            sockets.removeAll { socket in
                switch Endpoint.handshake(of: socket.descriptor) {
                case .pending where socket.hops < best.map({ Int($0.hops) }) ?? .max: return false
                case .pending, .failed: break
                case .done(let roundTrip):
                    // The responses to lower limits, which were sent earlier, are due by now.
                    deadline = min(deadline, .now + roundTrip / 4 + .milliseconds(2))
                    if socket.hops < best.map({ Int($0.hops) }) ?? .max {
                        best = UpstreamDistance(hops: UInt8(clamping: socket.hops), roundTrip: roundTrip)
                    }
                }
                close(socket.descriptor)
                return true
            }
            guard best != nil || waiting.isEmpty else { continue }
            if sockets.isEmpty || isLate { break }
            try? await Task.sleep(for: .milliseconds(3))
        }
        return best
    }

    private func prepare(_ descriptor: Int32, hops: Int) {
        func set<Value: BitwiseCopyable>(_ level: Int, _ name: Int32, _ value: Value) {
            _ = withUnsafeBytes(of: value) {
                setsockopt(descriptor, Int32(level), name, $0.baseAddress, socklen_t($0.count))
            }
        }
        if target.address.count == 4 {
            set(Int(IPPROTO_IP), IP_TTL, Int32(hops))
        } else {
            set(Int(IPPROTO_IPV6), IPV6_UNICAST_HOPS, Int32(hops))
        }
        set(Int(IPPROTO_TCP), TCP_QUICKACK, Int32(0))
        set(Int(SOL_SOCKET), SO_LINGER, linger(l_onoff: 1, l_linger: 0))
    }
}
