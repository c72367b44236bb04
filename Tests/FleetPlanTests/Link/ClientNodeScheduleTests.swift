import FleetModel
import Gossip
import Problems
import ServerTesting
import Support
import Testing

@testable import FleetPlan

/// When the news of client nodes is reported. The interval is 30 seconds, so a poll lasts for 110.
@Suite struct ClientNodeScheduleTests {
    enum Change: CaseIterable {
        case joined, removed, runnerAdded, succeeded, failed, retried, newError
        case switchedOff, upgraded, warning, started
        case counters

        /// The latest time of the report in seconds, or nil if there is none.
        var delay: Double? {
            switch self {
            case .joined, .removed, .runnerAdded, .succeeded, .failed, .retried, .newError: 1
            case .switchedOff, .upgraded, .warning, .started: 110
            case .counters: nil
            }
        }
    }

    private static func till(_ number: Int) throws -> ClientNodeState {
        let key = try #require(NodeID(bytes: SHA256.hash(Array("till \(number)".utf8))))
        var state = ClientNodeState(key: key, name: "till-\(number)", presence: .on)
        state.version = "0.6.0"
        state.sequence = UInt64(FakeTime.milliseconds)
        state.runners["till"] = ClientNodeState.Runner(
            RunStatus(.succeeded), id: UInt64(FakeTime.seconds), revision: 1)
        return state
    }

    private static func link(with tills: [ClientNodeState], isPolling: Bool = true) -> SimulatedLink {
        var link = SimulatedLink()
        link.view.clientNodes = Dictionary(uniqueKeysWithValues: tills.map { ($0.key, $0) })
        if !isPolling, let parent = SimulatedLink.first.upstream {
            let always = link.now + .seconds(30 * 86_400)
            link.view.neighborPolls[parent.base.description] = NeighborPoll(state: 7, named: always)
        }
        link.run(seconds: 10)
        link.clearLog()
        return link
    }

    @Test(arguments: Change.allCases)
    func onlyResultsAndErrorsEndAPoll(_ change: Change) throws {
        var till = try Self.till(1)
        var link = Self.link(with: [till])
        switch change {
        case .joined: till = try Self.till(2)
        case .removed: break
        case .runnerAdded: till.runners["other"] = .init(RunStatus(.pending))
        case .succeeded: till.runners["till"] = .init(RunStatus(.succeeded), id: 2, revision: 2)
        case .failed: till.runners["till"] = .init(RunStatus(.failed), id: 2, revision: 2)
        case .retried: till.runners["till"]?.status = RunStatus(.pending)
        case .newError: till.problems = [.error("e")]
        case .switchedOff: till.presence = .off
        case .upgraded: till.version = "0.7.0"
        case .warning: till.problems = [.warning("w")]
        case .started: till.runners["till"] = .init(RunStatus(.running), id: 2, revision: 2)
        case .counters: till.sequence += 1
        }
        link.view.clientNodes[till.key] = change == .removed ? nil : till
        link.run(seconds: 600)
        #expect(link.times(of: .report) == change.delay.map { [$0 == 1 ? 11 : $0] } ?? [])
    }

    @Test func aClientNodeThatKeepsChangingDelaysNoResult() throws {
        var till = try Self.till(1)
        var link = Self.link(with: [till])
        for turn in 0..<720 {
            till.problems = turn.isMultiple(of: 2) ? [.error("e")] : []
            link.view.clientNodes[till.key] = till
            link.run(seconds: 120, tick: .seconds(30))
        }
        #expect(link.times(of: .report).count < 10 + 24 * 4)

        link.clearLog()
        link.view.clientNodes[till.key]?.runners["till"] = .init(RunStatus(.failed), id: 2, revision: 2)
        link.run(seconds: 2)
        #expect(link.times(of: .report).count == 1)
    }

    /// Each of 20 client nodes is switched on and off once a day, at times that are spread so that no two share a
    /// report. Sources/Node/client-nodes.md has the result, and test_client_fleet.Traffic checks the costs of a report.
    @Test(arguments: [true, false])
    func twentyClientNodesAddLessThanAMegabyteAWeek(isPolling: Bool) throws {
        var tills = try (0..<20).map(Self.till)
        var link = Self.link(with: tills, isPolling: isPolling)
        var idle = Self.link(with: [], isPolling: isPolling)
        for step in 0..<7 * 40 {
            let number = step % 20
            tills[number].presence = tills[number].presence == .on ? .off : .on
            link.view.clientNodes[tills[number].key] = tills[number]
            link.run(seconds: 86_400 / 40, tick: .seconds(110))
        }
        idle.run(seconds: 7 * 86_400, tick: .seconds(110))

        let reports = link.times(of: .report).count - idle.times(of: .report).count
        #expect(reports <= (isPolling ? 280 : 52))
        let bytesPerReport = isPolling ? 3500 : 16_000
        #expect(link.times(of: .report).count * bytesPerReport < 1_000_000)
    }
}
