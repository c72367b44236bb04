import FleetProblems
import Gossip
import Problems
import Support
import Testing

@testable import FleetModel

@Suite struct ClientNodeListTests {
    private static func tills(_ count: Int, run: RunStatus = RunStatus(.succeeded)) throws
        -> [ClientNodeState]
    {
        try (0..<count).map { number in
            let key = try #require(NodeID(bytes: SHA256.hash(Array("till \(number)".utf8))))
            var state = ClientNodeState(key: key, name: "till-\(number)", presence: .on)
            state.version = "0.6.0"
            state.runners["till"] = ClientNodeState.Runner(run, id: 2000, revision: 2)
            return state
        }
    }

    /// Sends a list as a node does, and returns the number of requests after the report.
    private func send(
        _ list: ClientNodeList, after earlier: ClientNodeList?, to receiver: inout ReceivedClientList
    )
        throws -> Int
    {
        receiver.expect(list.summary)
        receiver.add(try ClientNodeList.parts(in: list.changes(since: earlier, room: 5000)))
        let messages = list.messages(for: receiver.missingPages)
        for message in messages {
            #expect(message.count <= SignedReport.byteLimit)
            receiver.add(try ClientNodeList.parts(in: message))
        }
        #expect(receiver.isCurrent && receiver.missingPages == 0)
        return messages.count
    }

    @Test(arguments: [1, 20, 300, ClientNodeTable.limit])
    func aChangeTravelsWithTheReport(count: Int) throws {
        var tills = try Self.tills(count)
        let first = ClientNodeList(tills)
        var receiver = ReceivedClientList(first.summary)
        _ = try send(first, after: nil, to: &receiver)
        tills[0].presence = .off
        tills[0].lastSeen = 1000
        let second = ClientNodeList(tills)
        #expect(try send(second, after: first, to: &receiver) == 0)
        #expect(try ClientNodeList.parts(in: second.changes(since: first, room: 5000)).count == 2)
        #expect(second.changes(since: second, room: 5000).isEmpty)
        #expect(receiver.list?.nodes.sorted { $0.name < $1.name } == tills.sorted { $0.name < $1.name })
    }

    @Test func aReceiverThatHasLostTheListGetsAllOfIt() throws {
        let list = ClientNodeList(try Self.tills(300))
        var receiver = ReceivedClientList(list.summary)
        #expect(try send(list, after: list, to: &receiver) > 1)
        #expect(receiver.list?.nodes.count == 300)
    }

    @Test func aFullTableOfFailuresKeepsEveryState() throws {
        let crash = RunStatus(.failed, exitStatus: 1, output: String(repeating: "é", count: 200))
        let list = ClientNodeList(try Self.tills(ClientNodeTable.limit, run: crash))
        var receiver = ReceivedClientList(list.summary)
        _ = try send(list, after: nil, to: &receiver)
        #expect(
            receiver.list?.nodes.count { $0.runners["till"]?.status.state == .failed }
                == ClientNodeTable.limit)
    }

    @Test func partsThatTheReportDoesNotNameAreIgnored() throws {
        var tills = try Self.tills(3)
        let list = ClientNodeList(tills)
        tills[0].name = "other"
        let other = ClientNodeList(tills)
        var receiver = ReceivedClientList(list.summary)
        receiver.add(try ClientNodeList.parts(in: other.encoded))
        receiver.add([list.index] + other.pages)
        #expect(receiver.list == nil && receiver.missingPages == 1)
        #expect(throws: WireError.self) { try ClientNodeList(parsing: Array(list.encoded.dropLast())) }
    }

    @Test func theLongestReportKeepsItsList() throws {
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop"), interval: .seconds(30))
        report.sections = ReportSections()
        report.clientNodes = ClientNodeList(try Self.tills(20)).summary
        for number in 10..<Rollout.countLimit + 10 {
            report.rollouts["\(number)" + String(repeating: "x", count: 61)] = NodeReport.Entry(
                serial: 1, RolloutProgress(.failed, String(repeating: "x", count: 400)))
        }
        let received = try SignedReport(parsing: SignedReport(report, key: try NodeKey.generate()).bytes)
        #expect(received.report.clientNodes == report.clientNodes)

        var reply = SyncReply(to: report, sequence: 1, rollouts: [])
        reply.missingClientPages = .max
        #expect(try SyncReply(parsing: reply.encoded) == reply)
        reply.missingClientPages = 0
        reply.hasOutage = true
        #expect(try SyncReply(parsing: reply.encoded) == reply)
        // The session's placeholder is followed by no requests, no pages and the flag.
        #expect(reply.encoded.suffix(3) == [0, 0, 1])
    }
}

@Suite struct ClientNodeRosterTests {
    private let key: NodeKey
    private var table = ClientNodeTable()
    private var roster = ClientNodeRoster()
    private var report = NodeReport(name: "till-1", site: SiteIdentity(name: "shop"), interval: .seconds(10))

    init() throws { key = try NodeKey.generate() }

    /// - Parameter seconds: both the time and the uptime.
    private mutating func state(at seconds: Int64, afterReport: Bool = true) throws -> ClientNodeState {
        report.sequence += 1
        if afterReport { _ = table.record(SignedClientReport(report, key: key), now: seconds * 1000) }
        roster.update(from: table, now: seconds * 1000, uptime: .seconds(seconds))
        return try #require(roster.nodes[key.id])
    }

    @Test mutating func countersAndFactsAreNoNews() throws {
        report.health.activeProblems = [Problem(.unclassified, ["reason": "first"])]
        let first = try state(at: 100)
        report.health.servedBytes = 1000
        report.health.activeProblems = [Problem(.unclassified, ["reason": "second"])]
        #expect(try state(at: 200) == first)
        #expect(try state(at: 3800).problems.first?.facts["reason"] == "second")

        let off = try state(at: 3900, afterReport: false)
        #expect(off.presence == .off && off.problems.isEmpty && off.lastSeen == 3800)
        table.remove(key.id)
        roster.update(from: table, now: 0, uptime: .zero)
        #expect(roster.nodes.isEmpty)
    }

    @Test mutating func aClientNodeIsUnknownUntilItHasHadTimeToReport() throws {
        _ = table.record(SignedClientReport(report, key: key), now: -100_000)
        #expect(try state(at: 1, afterReport: false).presence == .unknown)
        #expect(try state(at: 44, afterReport: false).presence == .off)
    }

    @Test mutating func theAlternatingReportsOfCopiesAreOneProblem() throws {
        var states: [ClientNodeState] = []
        for turn in 0..<6 {
            var progress = RolloutProgress(.complete)
            progress.activeRevision = 1
            progress.run = RunStatus(turn.isMultiple(of: 2) ? .succeeded : .running)
            report.rollouts["till"] = NodeReport.Entry(serial: 1000, progress)
            report.origin = ReportOrigin(time: 0, process: UInt64(turn % 2))
            states.append(try state(at: 100 + Int64(turn)))
        }
        #expect(states[2...].allSatisfy { $0 == states[2] })
        #expect(states[2].problems.map(\.code) == ["client_node_cloned"])
        #expect(states[2].runners["till"]?.status.state == .pending)
    }
}
