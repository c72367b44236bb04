import Gossip
import Support
import Testing

/// Which members are probed, and what a missing answer means.
@Suite struct ProberTests {
    /// A node that has heard all of its four members, and whose datagrams can be read.
    private struct Scene {
        var cluster: ClusterView
        var prober: Prober
        private let bench: CoreBench

        init() throws {
            var bench = try CoreBench(0)
            for number in 0..<5 {
                bench.add(try bench.cluster.credentials(), seeds: number == 0 ? [] : [CoreBench.endpoint(0)])
                {
                    $0.sealsDatagrams = false
                }
            }
            bench.run(for: .seconds(10))
            self.init(bench)
        }

        /// A node that has just synced with its only member, and has received no datagram from it.
        static func synced() throws -> Scene {
            var bench = try CoreBench(0)
            (bench.widest, bench.hasTunnels) = (0, false)
            for seeds in [[], [CoreBench.endpoint(0)]] {
                bench.add(try bench.cluster.credentials(), seeds: seeds) { $0.sealsDatagrams = false }
            }
            for _ in 0..<500 where bench.state(of: 1, seenBy: 0) == nil { bench.run(for: .milliseconds(10)) }
            return Scene(bench)
        }

        private init(_ bench: CoreBench) {
            self.bench = bench
            (cluster, prober) = (bench.cores[0].cluster, Prober(firstProbe: bench.now))
        }

        /// - Returns: to whom messages were sent, and which.
        mutating func after(
            _ span: Duration, _ act: (inout Prober, inout ClusterView) -> Void
        ) throws -> [(member: Int, messages: [GossipMessage])] {
            cluster.begin(now: bench.now + span, trusted: bench.wall, random: GossipRandom())
            act(&prober, &cluster)
            return try cluster.effects.map { effect in
                guard case .send(let bytes, let endpoint) = effect else {
                    throw WireError.malformed("\(effect)")
                }
                let member = cluster.members.firstIndex { $0.certifiedRecord.record.endpoints[0] == endpoint }
                let messages = DatagramKey.unprotected.open(bytes)
                return (try #require(member), try GossipMessage.decode(try #require(messages)))
            }
        }

        /// Begins a probe.
        mutating func probe(after span: Duration) throws -> (member: Int, number: UInt32) {
            let sent = try after(span) { $0.begin(&$1) }
            guard sent.count == 1, case .ping(let number) = sent[0].messages.first else {
                throw WireError.malformed("no ping")
            }
            return (sent[0].member, number)
        }
    }

    @Test func pingsEachMemberOncePerRound() throws {
        var scene = try Scene()
        for round in 0..<3 {
            var targets: Set<Int> = []
            for second in 0..<4 {
                let time = Duration.seconds(round * 4 + second)
                let (member, number) = try scene.probe(after: time)
                targets.insert(member)
                _ = try scene.after(time) { prober, cluster in
                    let isTarget = prober.handleAck(number, from: member, &cluster)
                    let isAgain = prober.handleAck(number, from: member, &cluster)
                    #expect(isTarget && !isAgain)
                }
                let early = try scene.after(time + .milliseconds(900)) { $0.begin(&$1) }
                #expect(early.isEmpty)
            }
            #expect(targets.count == 4, "in round \(round)")
        }
    }

    @Test(arguments: [(0, 2), (1, 2), (2, 2), (3, 1)])
    func failedProbeReportsMemberAndLowersLocalHealth(nacks: Int, health: Int) throws {
        var scene = try Scene()
        let (member, number) = try scene.probe(after: .zero)
        let asked = try scene.after(.milliseconds(500)) { prober, cluster in
            let failure = prober.follow(&cluster)
            #expect(failure == nil)
        }
        #expect(asked.filter { $0.member == member }.map(\.messages) == [[.ping(number)]])
        let request = GossipMessage.pingRequest(number, target: scene.cluster[member].tag)
        #expect(asked.filter { $0.member != member }.map(\.messages.first) == [request, request, request])
        for _ in 0..<nacks { scene.prober.handleNack(number) }
        _ = try scene.after(.seconds(1)) { prober, cluster in
            let failure = prober.follow(&cluster)
            #expect(failure == .unanswered(member))
        }
        #expect(scene.prober.health == health)
    }

    @Test(arguments: [(0, true), (3, false)])
    func excusesFirstPingOnlySoonAfterSync(seconds: Int, isExcused: Bool) throws {
        var scene = try Scene.synced()
        let (member, _) = try scene.probe(after: .seconds(seconds))
        _ = try scene.after(.seconds(seconds + 1)) { prober, cluster in
            let failure = prober.follow(&cluster)
            #expect(failure == (isExcused ? .unmet(member) : .unanswered(member)))
        }
    }

    @Test(arguments: [true, false])
    func lostFirstPingCausesNoSuspicion(recovers: Bool) throws {
        var bench = try CoreBench(2)
        // The nodes sync over TCP, but every datagram is lost until the first probe has been sent.
        (bench.widest, bench.hasTunnels) = (0, false)
        bench.run(for: .milliseconds(1))
        for _ in 0..<500 where bench.state(of: 1, seenBy: 0) == nil { bench.run(for: .milliseconds(10)) }
        bench.run(for: .milliseconds(990))
        if recovers { bench.widest = .max }
        bench.run(for: .seconds(5))
        #expect(bench.events[0].contains(.suspected(bench.credentials[1].id)) == !recovers)
    }

    @Test func suspectsUnmetMemberWhenSyncFailsToo() throws {
        var bench = try CoreBench(2)
        (bench.widest, bench.hasTunnels) = (0, false)
        bench.run(for: .milliseconds(1))
        for _ in 0..<500 where bench.state(of: 1, seenBy: 0) == nil { bench.run(for: .milliseconds(10)) }
        bench.silent = [1]
        bench.forgetTraffic()
        for _ in 0..<200 where !bench.sent.contains(where: { $0.from == 0 }) {
            bench.run(for: .milliseconds(10))
        }
        // A second ping would fail only after two seconds.
        bench.run(for: .milliseconds(1500))
        #expect(bench.events[0].contains(.suspected(bench.credentials[1].id)))
    }

    @Test func pingSentBeforeRestartCausesNoSuspicion() throws {
        var bench = try CoreBench(2)
        bench.run(for: .seconds(10))
        bench.silent = [1]
        bench.forgetTraffic()
        for _ in 0..<200 where !bench.sent.contains(where: { $0.from == 0 }) {
            bench.run(for: .milliseconds(10))
        }
        bench.silent = []
        bench.restart(1, seeds: [CoreBench.endpoint(0)], state: bench.kept[1])
        bench.run(for: .seconds(5))
        #expect(!bench.events[0].contains(.suspected(bench.credentials[1].id)))
    }

    @Test func indirectAckCompensatesForMissedAck() throws {
        var scene = try Scene()
        _ = try scene.probe(after: .zero)
        _ = try scene.after(.seconds(1)) { _ = $0.follow(&$1) }
        let before = scene.prober.health
        let (member, number) = try scene.probe(after: .seconds(1))
        let helper = try #require(scene.cluster.members.indices.first { $0 != member })
        _ = try scene.after(.seconds(2)) { prober, cluster in
            let isTarget = prober.handleAck(number, from: helper, &cluster)
            #expect(!isTarget)
        }
        #expect(scene.prober.health == before - 1)
    }
}
