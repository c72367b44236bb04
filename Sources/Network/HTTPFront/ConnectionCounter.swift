import NIOCore
import Synchronization

/// Counts open connections, in total and per address, and enforces the limits.
package final class ConnectionCounter: Sendable {
    package enum Verdict: Sendable, Equatable {
        case admitted
        /// The connection is over a limit and gets an error response.
        case refusedConnections
        /// So many connections are being refused that this one is dropped without a response.
        case dropped
    }

    /// The maximum number of connections that are being sent a refusal at once. They do not count toward the
    /// limits, because one refused address could otherwise occupy every slot.
    private static let courtesy = 256

    private struct Counts {
        var limits: HTTPServerLimits
        var admitted = 0
        var refusedConnections = 0
        /// The number of admitted connections per address.
        var perAddress: [Key: Int] = [:]
    }

    /// An IPv4 address, or the /64 prefix of an IPv6 address, which typically belongs to one household or
    /// host.
    private struct Key: Hashable {
        var isV6: Bool
        var bits: UInt64
    }

    private let limitsLoopback: Bool
    private let counts: Mutex<Counts>

    package init(limits: HTTPServerLimits) {
        limitsLoopback = limits.limitsLoopback
        counts = Mutex(Counts(limits: limits))
    }

    /// Applies new limits to future connections. Existing connections stay open.
    package func limit(_ limits: HTTPServerLimits) { counts.withLock { $0.limits = limits } }

    /// Registers a connection. The caller must call `leave` when it closes.
    package func enter(_ address: SocketAddress?) -> Verdict {
        let key = key(address)
        return counts.withLock { counts in
            let held = key.flatMap { counts.perAddress[$0] } ?? 0
            guard counts.admitted < counts.limits.connections, held < counts.limits.connectionsPerAddress
            else {
                guard counts.refusedConnections < Self.courtesy else { return .dropped }
                counts.refusedConnections += 1
                return .refusedConnections
            }
            counts.admitted += 1
            if let key { counts.perAddress[key] = held + 1 }
            return .admitted
        }
    }

    /// - Parameter verdict: The value that `enter` returned for this connection.
    package func leave(_ address: SocketAddress?, _ verdict: Verdict) {
        let key = key(address)
        counts.withLock { counts in
            switch verdict {
            case .dropped: break
            case .refusedConnections: counts.refusedConnections -= 1
            case .admitted:
                counts.admitted -= 1
                guard let key, let held = counts.perAddress[key] else { return }
                counts.perAddress[key] = held > 1 ? held - 1 : nil
            }
        }
    }

    private func key(_ address: SocketAddress?) -> Key? {
        guard let address, limitsLoopback || !address.isLoopback else { return nil }
        switch address {
        case .v4(let v4): return Key(isV6: false, bits: UInt64(v4.address.sin_addr.s_addr))
        case .v6(let v6):
            return withUnsafeBytes(of: v6.address.sin6_addr) { bytes in
                let isMapped = bytes[..<10].allSatisfy { $0 == 0 } && bytes[10] == 0xFF && bytes[11] == 0xFF
                return isMapped
                    ? Key(isV6: false, bits: UInt64(bytes.loadUnaligned(fromByteOffset: 12, as: UInt32.self)))
                    : Key(isV6: true, bits: bytes.loadUnaligned(as: UInt64.self))
            }
        case .unixDomainSocket: return nil
        }
    }
}

extension SocketAddress {
    /// Whether this is a loopback address: 127.0.0.0/8, ::1, or IPv4-mapped 127.0.0.0/8.
    var isLoopback: Bool {
        switch self {
        case .v4(let address):
            return UInt32(bigEndian: address.address.sin_addr.s_addr) >> 24 == 127
        case .v6(let address):
            return withUnsafeBytes(of: address.address.sin6_addr) { bytes in
                bytes[..<10].allSatisfy { $0 == 0 }
                    && (bytes[10...].elementsEqual([0, 0, 0, 0, 0, 1])
                        || bytes[10...].starts(with: [0xFF, 0xFF, 127]))
            }
        case .unixDomainSocket: return true
        }
    }
}
