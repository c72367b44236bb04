import Foundation
import Gossip
import Testing

/// Node 0 is the seed, node 1 is permanent too, and the others are runners. All but the seed share one token.
@Suite("Forgetting short-lived members")
struct ForgettingTests {
    private static let day = Duration.seconds(86_400)
    private var bench: CoreBench
    private let serial: InvitationSerial

    init() throws {
        bench = try CoreBench(1)
        serial = .shared(until: bench.wall.addingTimeInterval(3 * 86_400))
        try join()
        bench.skip(.seconds(13 * 3600))
    }

    @discardableResult
    private mutating func join(roles: Roles = [], _ shape: (inout GossipConfiguration) -> Void = { _ in })
        throws -> Int
    {
        let invitation = try NodeKey.generate()
        let key = try NodeKey.generate()
        let certificate = NodeCertificate(
            invitation: bench.cluster.invitation(key: invitation, serial: serial, roles: roles), node: key.id,
            joined: bench.wall, key: invitation)
        let credentials = try ClusterCredentials(
            key: key, secret: bench.cluster.secret, root: bench.cluster.root.id, certificate: certificate)
        bench.add(credentials, seeds: [CoreBench.endpoint(0)], shape: shape)
        bench.run(for: .seconds(10))
        return bench.cores.count - 1
    }

    private mutating func stop(_ numbers: Int...) {
        bench.stopped.formUnion(numbers)
        bench.run(for: .seconds(90))
    }

    private func isAdmitted(_ number: Int, by other: Int) -> Bool {
        var core = bench.cores[other]
        return core.admit(bench.cores[number].certifiedRecord, wall: bench.wall).success != nil
    }

    @Test mutating func forgetsRunnerAfterOneDayAndKeepsPermanentMembers() throws {
        let runner = try join()
        let needed = [try join(roles: .rollout), try join { $0.announce(names: [1, 2, 3]) }]
        stop(1, runner, needed[0], needed[1])
        bench.skip(.seconds(23 * 3600))
        #expect(bench.state(of: runner, seenBy: 0) == .dead)
        let size = bench.kept[0].count
        bench.skip(.seconds(3600))
        #expect(bench.state(of: runner, seenBy: 0) == nil)
        #expect(bench.kept[0].count < size - 300)
        bench.skip(Self.day * 200)
        for number in [1] + needed { #expect(bench.state(of: number, seenBy: 0) == .dead) }
        bench.forgetTraffic()
        bench.run(for: .seconds(3600))
        #expect(
            (90...200).contains(bench.exchangesTried[0] ?? 0),
            "two permanent members, each about once a minute")
        bench.stopped.remove(1)
        bench.run(for: .seconds(20))
        #expect(bench.state(of: 1, seenBy: 0) == .alive)
    }

    @Test mutating func runnerNeverForgetsItsSeed() throws {
        let runner = try join()
        stop(0)
        bench.skip(Self.day * 30)
        #expect(bench.state(of: 0, seenBy: runner) == .dead)
        #expect(bench.state(of: 1, seenBy: runner) == .alive)
    }

    @Test mutating func absenceSurvivesRestarts() throws {
        let runner = try join()
        stop(runner)
        for _ in 0..<3 {
            #expect(bench.state(of: runner, seenBy: 0) == .dead)
            bench.skip(.seconds(9 * 3600))
            bench.clockError = -3e9
            bench.restart(0, state: bench.kept[0])
            bench.run(for: .seconds(30))
        }
        #expect(bench.state(of: runner, seenBy: 0) == nil)
    }

    @Test mutating func fastClockForgetsNobodyWhoWasReachable() throws {
        let runner = try join()
        (bench.stopped, bench.clockError) = ([1, runner], 3e7)
        bench.restart(0, state: bench.kept[0])
        bench.run(for: .seconds(120))
        for number in [1, runner] { #expect(bench.state(of: number, seenBy: 0) == .dead) }
    }

    @Test mutating func syncDoesNotBringForgottenMemberBack() throws {
        let runner = try join()
        stop(runner)
        let remembering = bench.kept[1]
        bench.skip(Self.day)
        bench.restart(0, state: bench.kept[0])
        bench.clockError = -86_400
        bench.restart(1, state: remembering)
        bench.run(for: .seconds(600))
        #expect(bench.state(of: runner, seenBy: 1) == .dead)
        #expect(bench.state(of: runner, seenBy: 0) == nil)
    }

    @Test mutating func forgottenMemberReturnsAfterItsTokenHasExpired() throws {
        let runner = try join()
        stop(runner)
        bench.skip(Self.day * 5)
        for number in 0..<2 { bench.restart(number, state: bench.kept[number]) }
        #expect(bench.state(of: runner, seenBy: 0) == nil)
        #expect(isAdmitted(runner, by: 0))
        #expect(bench.cores[0].cluster.carried.serials[bench.credentials[runner].id] == serial)
        bench.stopped = []
        bench.run(for: .seconds(60))
        for number in 0..<2 { #expect(bench.state(of: runner, seenBy: number) == .alive) }
    }

    @Test mutating func memberThatLeftIsAdmittedAfterRestartAndExpiry() throws {
        bench.give(.leave, to: 1)
        stop(1)
        bench.clockError = 5 * 86_400
        bench.restart(0, state: bench.kept[0])
        #expect(bench.state(of: 1, seenBy: 0) == nil)
        #expect(isAdmitted(1, by: 0))
    }

    @Test mutating func newMemberLearnsWhoIsDeadAndTakesVacantPosition() throws {
        stop(try join())
        bench.skip(.seconds(20 * 3600))
        let dead = try join()
        stop(dead)
        bench.skip(.seconds(5 * 3600))
        let new = try join()
        #expect(bench.cores[0].cluster.members.count == 3)
        #expect(bench.state(of: new, seenBy: 0) == .alive)
        #expect(bench.state(of: dead, seenBy: new) == .dead)
        #expect(!bench.events[new].contains(.joined(bench.credentials[dead].id)))
        bench.skip(.seconds(20 * 3600))
        #expect(bench.state(of: dead, seenBy: new) == nil)
    }

    @Test mutating func departedRunnersNeitherTakeNorGiveTrustInZoneOfTwo() throws {
        func sole(_ number: Int) -> NodeID? { bench.cores[number].soleNeighbor(now: bench.now) }
        let ids = bench.credentials.map(\.id)
        let runner = try join()
        #expect(sole(0) == nil)
        stop(runner)
        #expect(sole(0) == ids[1] && sole(1) == ids[0])
        bench.skip(Self.day)
        #expect(sole(0) == ids[1])
        try join()
        stop(1)
        #expect(sole(0) == nil, "a permanent member counts while it is down")
        bench.stopped.remove(1)
        bench.restart(1, seeds: [CoreBench.endpoint(0)], state: bench.kept[1])
        bench.run(for: .seconds(10))
        bench.give(.leave, to: 1)
        stop(1)
        bench.restart(0, state: bench.kept[0])
        #expect(bench.cores[0].members(now: bench.now).count == 1)
        #expect(sole(0) == nil, "the last runner is not promoted")
    }
}
