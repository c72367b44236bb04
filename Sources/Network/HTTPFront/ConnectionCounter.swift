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
        /// The number of admitted connections that are not reserved.
        var clients = 0
        /// The same number for each address.
        var perAddress: [AddressKey: Int] = [:]
        var refusedConnections = 0
        /// The reserved connections by owner, and the inverse.
        var reserved: [String: ConnectionSlot] = [:]
        var owners: [ObjectIdentifier: String] = [:]

        mutating func addClients(_ count: Int, at address: AddressKey?) {
            clients += count
            guard let address else { return }
            let held = perAddress[address, default: 0] + count
            perAddress[address] = held > 0 ? held : nil
        }

        /// Counts a reserved connection as a client's again.
        mutating func endReservation(of slot: ConnectionSlot) {
            guard let owner = owners.removeValue(forKey: ObjectIdentifier(slot)) else { return }
            reserved[owner] = nil
            addClients(1, at: slot.address)
        }
    }

    /// An IPv4 address, or the /64 prefix of an IPv6 address, which typically belongs to one household or
    /// host.
    package struct AddressKey: Hashable, Sendable {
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

    /// Registers a connection. The caller must release the slot when it closes.
    package func enter(_ address: SocketAddress?, descriptor: Int32? = nil) -> ConnectionSlot {
        let key = key(address)
        let isTurnedAway = descriptor.map(exceedsShareOfLocalUsers) ?? false
        let verdict: Verdict = counts.withLock { counts in
            let held = key.flatMap { counts.perAddress[$0] } ?? 0
            guard counts.clients < counts.limits.connections, held < counts.limits.connectionsPerAddress,
                !isTurnedAway
            else {
                guard counts.refusedConnections < Self.courtesy else { return .dropped }
                counts.refusedConnections += 1
                return .refusedConnections
            }
            counts.addClients(1, at: key)
            return .admitted
        }
        return ConnectionSlot(verdict: verdict, address: key, counter: self)
    }

    /// The kernel is asked for a connection's user only when the server is nearly full.
    private func exceedsShareOfLocalUsers(_ descriptor: Int32) -> Bool {
        let isLocalUser = counts.withLock { counts in
            let share = counts.limits.connections - counts.limits.connections / 4
            return counts.clients < share ? nil : counts.limits.isLocalUser
        }
        return isLocalUser?(descriptor) ?? false
    }

    func leave(_ slot: ConnectionSlot) {
        counts.withLock { counts in
            guard !slot.isClosed.exchange(true, ordering: .relaxed) else { return }
            switch slot.verdict {
            case .dropped: break
            case .refusedConnections: counts.refusedConnections -= 1
            case .admitted:
                counts.endReservation(of: slot)
                counts.addClients(-1, at: slot.address)
            }
        }
    }

    func reserve(_ slot: ConnectionSlot, for owner: String) -> Bool {
        counts.withLock { counts in
            guard slot.verdict == .admitted, !slot.isClosed.load(ordering: .relaxed) else { return false }
            counts.endReservation(of: slot)
            if let previous = counts.reserved[owner] { counts.endReservation(of: previous) }
            guard counts.reserved.count < counts.limits.reservedConnections else { return false }
            counts.reserved[owner] = slot
            counts.owners[ObjectIdentifier(slot)] = owner
            counts.addClients(-1, at: slot.address)
            return true
        }
    }

    func isReserved(_ slot: ConnectionSlot) -> Bool {
        counts.withLock { $0.owners[ObjectIdentifier(slot)] != nil }
    }

    private func key(_ address: SocketAddress?) -> AddressKey? {
        guard let address, limitsLoopback || !address.isLoopback else { return nil }
        return AddressKey(address)
    }
}

extension ConnectionCounter.AddressKey {
    package init?(_ address: SocketAddress) {
        switch address {
        case .v4(let v4): self.init(isV6: false, bits: UInt64(v4.address.sin_addr.s_addr))
        case .v6(let v6):
            self = withUnsafeBytes(of: v6.address.sin6_addr) { bytes in
                let isMapped = bytes[..<10].allSatisfy { $0 == 0 } && bytes[10] == 0xFF && bytes[11] == 0xFF
                return isMapped
                    ? Self(
                        isV6: false, bits: UInt64(bytes.loadUnaligned(fromByteOffset: 12, as: UInt32.self)))
                    : Self(isV6: true, bits: bytes.loadUnaligned(as: UInt64.self))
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
