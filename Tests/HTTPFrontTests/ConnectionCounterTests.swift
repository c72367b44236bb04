import HTTPFront
import NIOCore
import Testing

@Suite("The count of connections")
struct ConnectionCounterTests {
    private static func counter(connections: Int = 100, perAddress: Int = 100, reserved: Int = 100)
        -> ConnectionCounter
    {
        var limits = HTTPServerLimits()
        limits.connections = connections
        limits.connectionsPerAddress = perAddress
        limits.reservedConnections = reserved
        return ConnectionCounter(limits: limits)
    }

    @Test func appliesNewLimitsWithoutDroppingExistingConnections() {
        var limits = HTTPServerLimits()
        limits.connections = 1
        let counter = ConnectionCounter(limits: limits)
        let first = counter.enter(nil)
        #expect(first.verdict == .admitted)
        #expect(counter.enter(nil).verdict == .refusedConnections)
        limits.connections = 2
        counter.limit(limits)
        #expect(counter.enter(nil).verdict == .admitted)
        limits.connections = 1
        counter.limit(limits)
        first.release()
        #expect(counter.enter(nil).verdict == .refusedConnections)
    }

    @Test(arguments: [(1, 100), (100, 1)])
    func reservedConnectionsLeaveRoomForClients(connections: Int, perAddress: Int) throws {
        let counter = Self.counter(connections: connections, perAddress: perAddress)
        let balancer = try SocketAddress(ipAddress: "192.0.2.1", port: 1)
        var sites: [ConnectionSlot] = []
        for number in 0..<50 {
            sites.append(counter.enter(balancer))
            #expect(sites[number].reserve(for: "site \(number)"))
        }
        #expect(counter.enter(balancer).verdict == .admitted)
        for site in sites { site.release() }
        #expect(counter.enter(balancer).verdict == .refusedConnections)
    }

    @Test func anOwnerHasOneReservedConnection() {
        let counter = Self.counter(connections: 1, reserved: 1)
        let previous = counter.enter(nil)
        #expect(previous.reserve(for: "site"))
        #expect(previous.reserve(for: "site"))
        let next = counter.enter(nil)
        #expect(next.reserve(for: "site"))
        #expect(counter.enter(nil).verdict == .refusedConnections)
        previous.release()
        let other = counter.enter(nil)
        #expect(other.verdict == .admitted)
        #expect(!other.reserve(for: "other site"))
        next.release()
        #expect(other.reserve(for: "other site"))
    }

    @Test func aProxyMayReuseAConnectionForAnotherOwner() {
        let counter = Self.counter(connections: 1, reserved: 2)
        let shared = counter.enter(nil)
        #expect(shared.reserve(for: "first"))
        #expect(shared.reserve(for: "second"))
        #expect(counter.enter(nil).reserve(for: "first"))
        #expect(counter.enter(nil).verdict == .admitted)
        #expect(counter.enter(nil).verdict == .refusedConnections)
    }

    @Test func closedAndRefusedConnectionsCannotBeReserved() {
        let counter = Self.counter(connections: 1)
        let closed = counter.enter(nil)
        closed.release()
        closed.release()
        #expect(!closed.reserve(for: "site"))
        #expect(counter.enter(nil).verdict == .admitted)
        #expect(!counter.enter(nil).reserve(for: "site"))
    }
}
