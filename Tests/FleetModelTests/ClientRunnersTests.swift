import FleetProblems
import Gossip
import Problems
import Support
import Testing

@testable import FleetModel

/// The head office's view of a site whose nodes have installed revision 2, and have client nodes.
@Suite struct ClientRunnersTests {
    private typealias Till = (presence: ClientNodeState.Presence, run: RunStatus, revision: Int)

    private static let good = RunStatus(.succeeded)
    private static let running = RunStatus(.running)
    private static let crash = RunStatus(.failed, exitStatus: 3, output: "no database\n")
    private static let postponed = RunStatus(.pending, exitStatus: RunStatus.postponement)

    private var table = FleetTable()
    private var sequence: UInt64 = 0

    private static func rollout(isTrial: Bool) -> Rollout {
        var delivery = Rollout.Delivery()
        delivery.targets = [SiteSelector(rawValue: "shop-*")]
        let first = Rollout("till", after: nil, Rollout.Content(), delivery, now: 1000)
        delivery.canaries = isTrial ? delivery.targets : []
        return Rollout("till", after: first, Rollout.Content(), delivery, now: 2000)
    }

    private static func state(_ number: Int, _ till: Till) throws -> ClientNodeState {
        let key = try #require(NodeID(bytes: Array(repeating: UInt8(number), count: 32)))
        var state = ClientNodeState(key: key, name: "till-\(number)", presence: till.presence)
        var runner = ClientNodeState.Runner(
            till.run, id: UInt64(till.revision * 1000), revision: till.revision)
        runner.lastSucceeded = till.run == good ? till.revision : 1
        state.runners["till"] = runner
        return state
    }

    private mutating func report(
        _ nodes: [ClientNodeState], from member: UInt8 = 1, site: String = "shop-a", run: RunStatus? = nil,
        sendsList: Bool = true, at now: Int64 = 0
    ) throws {
        var report = NodeReport(
            name: "node-\(member)", site: SiteIdentity(name: site), interval: .seconds(30))
        var progress = RolloutProgress(.complete)
        progress.activeRevision = 2
        progress.run = run
        let list = ClientNodeList(nodes)
        sequence += 1
        report.sequence = sequence
        report.rollouts["till"] = NodeReport.Entry(serial: 2000, progress)
        report.sections = ReportSections()
        report.clientNodes = list.summary
        let key = try #require(try NodeKey(seedBytes: Array(repeating: member, count: 32)))
        _ = table.record(try SignedReport(parsing: SignedReport(report, key: key).bytes), now: now)
        if sendsList { table.clientLists.add(try ClientNodeList.parts(in: list.encoded), of: key.id) }
    }

    private mutating func report(_ tills: [Till], run: RunStatus? = nil) throws {
        try report(try tills.enumerated().map { try Self.state($0.offset + 1, $0.element) }, run: run)
    }

    private func site(isTrial: Bool = false, at now: Int64 = 0) throws -> FleetStatus.Site {
        try #require(table.status(of: [Self.rollout(isTrial: isTrial)], expecting: [], now: now).sites.first)
    }

    private func progress(isTrial: Bool = false, at now: Int64 = 0) throws -> RolloutProgress {
        try #require(try site(isTrial: isTrial, at: now).rollouts["till"])
    }

    private func verdict(at now: Int64 = 0) throws -> RolloutGoal.Verdict {
        try RolloutGoal(atLeast: "100%", needsRun: true)
            .verdict(on: ["shop-a": try progress(at: now)], revision: 2, canaries: [])
    }

    private func machines(at now: Int64 = 0) throws -> [MachineList.Machine] {
        let list = table.machines(
            ofSite: "shop-a", for: [Self.rollout(isTrial: false)], expecting: [], inventory: SiteDirectory(),
            own: nil, now: now)
        return try #require(list).machines.filter { $0.kind == .client }
    }

    @Test mutating func aCanaryWaitsForTheClientNodesThatAreOn() throws {
        let failure = "the program exited with status 3 on till-2: no database"
        let cases: [([Till], RolloutProgress.State, String?)] = [
            ([(.on, Self.good, 2), (.on, Self.good, 2)], .complete, nil),
            ([(.on, Self.good, 2), (.off, Self.good, 1)], .complete, nil),
            ([(.on, Self.good, 2), (.off, Self.running, 2)], .complete, nil),
            ([(.on, Self.good, 2), (.off, Self.crash, 1)], .complete, nil),
            ([(.on, Self.good, 2), (.unknown, Self.good, 2)], .complete, nil),
            ([(.on, Self.good, 2), (.on, Self.good, 1)], .waiting, "for the program to succeed on till-2"),
            (
                [(.on, Self.good, 2), (.on, Self.running, 2)], .waiting,
                "for the program to succeed on till-2"
            ),
            ([(.on, Self.postponed, 2)], .waiting, "for the program to try again on till-1"),
            (
                [(.on, Self.good, 2), (.unknown, Self.good, 1)], .waiting,
                "for news of till-2, which may be switched on"
            ),
            (
                [(.off, Self.good, 2), (.off, Self.good, 1)], .waiting,
                "for a runner, because all are switched off: till-1, till-2"
            ),
            ([(.on, Self.good, 2), (.on, Self.crash, 2)], .failed, failure),
            ([(.on, Self.good, 2), (.off, Self.crash, 2)], .failed, failure),
        ]
        for (tills, state, detail) in cases {
            try report(tills)
            let found = try progress(isTrial: true)
            #expect(found.state == state && found.detail == detail, "\(tills)")
        }
        try report([(.off, Self.good, 1)], run: Self.good)
        #expect(try progress(isTrial: true).state == .complete)
    }

    @Test mutating func waitingForRunsSkipsTheClientNodesThatAreOff() throws {
        let failure =
            "the release has failed at shop-a: the program exited with status 3 on till-1: no database"
        let cases: [([Till], FleetStatus.State, RolloutGoal.Verdict)] = [
            ([(.on, Self.good, 2), (.off, Self.good, 1)], .ok, .reached),
            ([(.off, Self.good, 1)], .ok, .reached),
            ([(.on, Self.good, 1)], .ok, .waiting),
            ([(.on, Self.good, 2), (.unknown, Self.good, 1)], .ok, .waiting),
            ([(.off, Self.crash, 2), (.on, Self.good, 2)], .problem, .failed(failure)),
        ]
        for (tills, state, expected) in cases {
            try report(tills)
            #expect(try site().state == state, "\(tills)")
            #expect(try verdict() == expected, "\(tills)")
        }
    }

    @Test mutating func aResultOfAnEarlierRolloutOfTheSameNameDoesNotCount() throws {
        var till = try Self.state(1, (.on, Self.good, 2))
        till.runners["till"]?.id = 500
        try report([till])
        #expect(try verdict() == .waiting)
    }

    @Test mutating func aClientNodeThatMayNotPullFailsOnlyWhileItIsOn() throws {
        var till = try Self.state(1, (.on, Self.good, 1))
        till.runners["till"]?.obstacle = "it may not pull"
        try report([till])
        #expect(try progress().state == .failed)
        #expect(try progress().detail == "till-1 cannot run the revision: it may not pull")
        till.presence = .off
        try report([till])
        #expect(try progress().state == .complete)
    }

    @Test mutating func aListThatHasNotArrivedHoldsUpTheCanary() throws {
        let till = try Self.state(1, (.on, Self.good, 2))
        try report([till], sendsList: false)
        #expect(try progress(isTrial: true).detail == "for the list of client nodes from node-1")
        #expect(try site().state == .unknown && site().clientNodes?.label == "1 unknown")
        #expect(try verdict() == .waiting)

        try report([till])
        #expect(try site().state == .ok && verdict() == .reached)

        try report([till, try Self.state(2, (.on, Self.crash, 2))], sendsList: false)
        #expect(try site().clientNodes?.label == "2 unknown")
        #expect(try site().problems.map(\.problem.code) == ["client_nodes_unknown"])
        #expect(try progress(isTrial: true).state == .waiting)
    }

    @Test mutating func theClientNodesOfAnOfflineNodeAreUnknown() throws {
        var till = try Self.state(1, (.on, Self.good, 1))
        till.problems = [Problem(.clientNodeCloned)]
        try report([till, try Self.state(2, (.off, Self.good, 1))])
        #expect(try site().state == .problem && site().problems.map(\.node) == ["till-1"])
        #expect(try machines(at: 200_000).map(\.state) == [.unknown, .unknown])
        #expect(try !site(at: 200_000).problems.contains { $0.node == "till-1" })

        try report([ClientNodeState](), from: 2, at: 200_000)
        #expect(try machines(at: 200_000).map(\.state) == [.unknown, .off])
    }

    @Test mutating func theLaterReportCountsAfterAMoveToAnotherNode() throws {
        var before = try Self.state(1, (.off, Self.crash, 2))
        before.sequence = 10
        try report([before])
        for presence in [ClientNodeState.Presence.on, .off] {
            var after = try Self.state(1, (presence, Self.good, 2))
            after.sequence = 11
            try report([after], from: 2)
            #expect(try machines().map(\.reportsTo) == ["node-2"] && verdict() == .reached)
        }
    }

    @Test mutating func anotherSiteCannotClearAFailure() throws {
        try report([(.off, Self.crash, 2)])
        var claimed = try Self.state(1, (.on, Self.good, 2))
        claimed.sequence = 11
        try report([claimed], from: 2, site: "shop-b")
        #expect(try progress().state == .failed && machines().map(\.state) == [.off])
    }

    @Test mutating func eachMachineShowsTheReleaseThatItRuns() throws {
        try report([(.on, Self.good, 2), (.off, Self.good, 1), (.on, Self.running, 2), (.on, Self.crash, 2)])
        var list = MachineList(try machines())
        list.add([ReleaseTag(revision: 1, tag: "pos:1"), ReleaseTag(revision: 2, tag: "pos:2")], of: "till")
        let labels = [
            "2 (pos:2)", "1 (pos:1), 2 (pos:2) is pending", "1 (pos:1), 2 (pos:2) is starting",
            "2 (pos:2) failed, after 1 (pos:1)",
        ]
        #expect(list.machines.map { $0.releases["till"]?.label } == labels)
        #expect(list.hidingTags.machines[0].releases["till"]?.label == "2")
        #expect(try progress().clientRuns?.summary == "run by 1 of 4 client nodes (1 failed, 1 off)")
    }
}
