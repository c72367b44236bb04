import Gossip
import Support
import Testing

@Suite("Beacons")
struct BeaconTests {
    private func address(_ host: UInt8, port: UInt16 = 4891) -> Endpoint {
        Endpoint(address: [10, 0, 50, host], port: port)!
    }

    private func lan(_ count: Int) throws -> CoreBench {
        var bench = try CoreBench(count)
        bench.hasBroadcast = true
        bench.run(for: .seconds(20))
        return bench
    }

    /// Expects that all nodes reach each other, and that this lasts without further beacons.
    private func expectHealed(_ bench: inout CoreBench, within span: Duration) {
        bench.run(for: span)
        let pairs = bench.cores.indices.flatMap { one in
            bench.cores.indices.filter { $0 != one }.map { (one, $0) }
        }
        for (one, other) in pairs {
            #expect(bench.state(of: one, seenBy: other) == .alive, "\(one), \(other)")
        }
        bench.run(for: .seconds(15))
        bench.forgetTraffic()
        for number in bench.events.indices { bench.events[number] = [] }
        bench.run(for: .seconds(90))
        #expect(bench.beacons.isEmpty)
        #expect(!bench.events.joined().contains { if case .suspected = $0 { true } else { false } })
    }

    @Test func healthyClusterSendsNone() throws {
        var bench = try lan(3)
        bench.restart(1, state: bench.kept[1])
        bench.run(for: .seconds(120))
        #expect(bench.beacons.isEmpty)
    }

    @Test(arguments: [-3e9, 0, 3e8])
    func nodesMeetAtNewAddresses(clockError: Double) throws {
        var bench = try lan(3)
        (bench.moved, bench.clockError) = ([0: address(1), 1: address(2), 2: address(3)], clockError)
        for number in 0..<3 { bench.restart(number, state: bench.kept[number]) }
        expectHealed(&bench, within: .seconds(3))
    }

    @Test func runningNodesMeetAfterAllHaveMoved() throws {
        var bench = try lan(3)
        bench.moved = [0: address(1), 1: address(2), 2: address(3)]
        for number in 0..<3 { bench.give(.addresses([address(UInt8(number + 1))], seeds: []), to: number) }
        expectHealed(&bench, within: .seconds(8))
    }

    @Test func nodesWithDifferentPortsMeet() throws {
        var bench = try lan(2)
        bench.moved = [1: address(1, port: 6001)]
        bench.restart(1, state: bench.kept[1])
        bench.run(for: .seconds(10))
        bench.moved = [0: address(2), 1: address(3, port: 6001)]
        for number in 0..<2 { bench.restart(number, state: bench.kept[number]) }
        bench.forgetTraffic()
        bench.run(for: .seconds(3))
        #expect(bench.beacons.first?.ports == [6001])
        expectHealed(&bench, within: .zero)
    }

    @Test func newNodeFindsClusterWithoutItsSeed() throws {
        var bench = try lan(2)
        bench.add(try bench.cluster.credentials(), seeds: [address(9)])
        bench.add(try bench.cluster.credentials(), seeds: []) { $0.namedSeedPorts = [4891] }
        expectHealed(&bench, within: .seconds(10))
    }

    @Test func staleAdvertisedAddressesAreBypassedAndReported() throws {
        var bench = try lan(3)
        bench.moved = [0: address(1), 1: address(2), 2: address(3)]
        for number in 0..<3 {
            bench.restart(number, state: bench.kept[number]) { $0.endpoints = [CoreBench.endpoint(number)] }
        }
        expectHealed(&bench, within: .seconds(45))
        let id = bench.credentials[1].id
        #expect(
            bench.events[0].contains(.misaddressed(id, advertised: CoreBench.endpoint(1), found: address(2))))
    }

    @Test func slowsDownWhileMemberStaysMissing() throws {
        var bench = try lan(2)
        bench.stopped = [1]
        bench.run(for: .seconds(1200))
        #expect((85...110).contains(bench.beacons.count))
        bench.forgetTraffic()
        bench.run(for: .seconds(600))
        #expect((7...14).contains(bench.beacons.count))
    }

    @Test func memberThatLeftOrIsInAnotherZoneIsNotMissing() throws {
        var bench = try lan(2)
        bench.add(try bench.cluster.credentials(zone: Zone("far")), seeds: [CoreBench.endpoint(0)])
        bench.run(for: .seconds(10))
        bench.give(.leave, to: 1)
        bench.stopped = [1, 2]
        bench.run(for: .seconds(300))
        #expect(bench.state(of: 2, seenBy: 0) == .dead)
        #expect(bench.beacons.isEmpty)
    }

    @Test func replaysAndOtherClustersCauseAlmostNothing() throws {
        var bench = try lan(2)
        let beacon = Beacon(sender: NodeTag(rawValue: 7), incarnation: Incarnation(boot: 1))
        let random = [UInt8](repeating: 1, count: Beacon.randomByteCount)
        let own = beacon.sealed(from: address(7), secret: bench.cluster.secret, random: random)
        let foreign = beacon.sealed(from: address(7), secret: try TestCluster().secret, random: random)
        bench.forgetTraffic()
        for _ in 0..<100 {
            bench.give(.datagram(foreign, from: address(7)), to: 0)
            bench.give(.datagram(own, from: address(8)), to: 0)
        }
        #expect(bench.exchangesTried.isEmpty && bench.sent.isEmpty && bench.beacons.isEmpty)
        #expect(bench.cores[0].drops.malformed == 200 && bench.cores[0].drops.total == 200)
        for _ in 0..<100 { bench.give(.datagram(own, from: address(7)), to: 0) }
        #expect(bench.exchangesTried == [0: 1])
        for host in UInt8(100)..<200 {
            let bytes = beacon.sealed(from: address(host), secret: bench.cluster.secret, random: random)
            bench.give(.datagram(bytes, from: address(host)), to: 0)
        }
        #expect(bench.exchangesTried == [0: 8])
    }

    @Test func noByteIsConstantAndEachIsAuthenticated() throws {
        let secret = try ClusterSecret.generate()
        var rng = GossipRandom(seed: [UInt8](repeating: 1, count: 32))
        let beacon = Beacon(sender: NodeTag(rawValue: 7), incarnation: Incarnation(boot: 1))
        let sealed = (0..<16).map { _ in
            beacon.sealed(from: address(1), secret: secret, random: rng.bytes(Beacon.randomByteCount))
        }
        // Release 0.5.0 must count it as malformed, because the other reasons raise an alert.
        #expect(sealed[0].count == Beacon.byteCount && Beacon.byteCount <= DatagramHeader.overhead)
        for index in 0..<Beacon.byteCount {
            #expect(Set(sealed.map { $0[index] }).count > 8)
            var changed = sealed[0]
            changed[index] ^= 1
            #expect(Beacon.open(changed, from: address(1), secret: secret) == nil)
        }
        let opened = try #require(Beacon.open(sealed[0], from: address(1, port: 50_000), secret: secret))
        #expect(opened.beacon == beacon && opened.endpoint == address(1))
    }
}
