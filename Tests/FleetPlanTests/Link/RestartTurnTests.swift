import FleetModel
import Foundation
import NodeConfig
import NodeTrust
import Support
import Testing

@testable import FleetPlan

/// The nodes of a site restart for a setting one after another.
@Suite struct RestartTurnTests {
    private let settings = [SettingsLayer(origin: "site", values: ["log.format": "\"json\""])]
    private var link = SimulatedLink.connected(interval: .seconds(3))

    private mutating func offer(beside status: RestartStatus?, hasPriority: Bool = false) {
        link.needsRestart = true
        link.view.settings.hasNeighbors = true
        answer(status, hasPriority: hasPriority)
        link.offer(settings)
    }

    private mutating func answer(_ status: RestartStatus?, hasPriority: Bool = false) {
        link.neighbors = [NeighborRestart(key: "b", name: "shop-2", hasPriority: hasPriority, status: status)]
    }

    /// In seconds since the offer.
    private var restarts: [Double] { link.times(of: .restart).map { $0 - 10 } }

    @Test mutating func anIdleNeighborDelaysNothing() {
        offer(beside: RestartStatus(.idle), hasPriority: true)
        link.run(seconds: 5)
        #expect(restarts == [0] && link.plan.status.restart.phase == .restarting)
    }

    @Test mutating func aRestartingNeighborGoesFirstAlsoWhileItIsDown() {
        offer(beside: RestartStatus(.restarting))
        link.run(seconds: 5)
        answer(nil)
        link.run(seconds: 50)
        #expect(restarts.isEmpty && link.plan.status.restart.phase == .idle)
        answer(RestartStatus(.idle))
        link.run(seconds: 1)
        #expect(restarts.count == 1)
    }

    @Test mutating func aDeadNeighborDelaysTheRestart() {
        offer(beside: nil)
        link.run(seconds: 100)
        #expect(restarts == [20])
    }

    @Test mutating func aNeighborThatNeverReturnsFromItsRestartIsGivenUp() {
        offer(beside: RestartStatus(.restarting))
        link.run(seconds: 0.25)
        answer(nil)
        link.run(seconds: 100)
        #expect(restarts == [60])
    }

    @Test mutating func aNeighborThatNeverFinishesIsGivenUp() {
        offer(beside: RestartStatus(.restarting))
        link.run(seconds: 1801)
        #expect(restarts == [1800])
    }

    @Test mutating func aNeighborOfAnOlderReleaseGoesFirst() throws {
        offer(beside: try JSONCoding.decode(RestartStatus.self, from: "{}".utf8))
        link.run(seconds: 100)
        #expect(restarts == [10])
    }

    @Test mutating func settingsThatFailedOnANeighborAreTriedOnceTheyWorkThere() {
        let failure = RestartStatus.Failure(digest: SettingsLayer.digest(of: settings), reason: "no memory")
        offer(beside: RestartStatus(.idle, failure: failure))
        link.run(seconds: 100)
        #expect(restarts.isEmpty && link.problems == ["settings_reverted"])
        #expect(link.reported?.settings?.detail?.hasSuffix("failed on shop-2: no memory") == true)
        #expect(link.plan.status.restart == RestartStatus(.idle))
        answer(RestartStatus(.idle))
        link.run(seconds: 200)
        #expect(restarts.count == 1)
    }

    @Test mutating func theResultOfANeighborsSecondAttemptIsAwaited() {
        let failure = RestartStatus.Failure(digest: SettingsLayer.digest(of: settings), reason: "power cut")
        offer(beside: RestartStatus(.restarting, failure: failure))
        link.run(seconds: 5)
        answer(RestartStatus(.idle))
        link.run(seconds: 1)
        #expect(restarts.count == 1 && link.problems.isEmpty)
    }

    @Test mutating func settingsThatAreWithdrawnDuringTheWaitCauseNoRestart() {
        offer(beside: RestartStatus(.restarting))
        link.run(seconds: 5)
        link.offer([])
        link.run(seconds: 1)
        answer(RestartStatus(.idle))
        link.run(seconds: 100)
        #expect(restarts.isEmpty && link.reported?.settings?.state == .applied)
    }

    @Test mutating func theNextProgramGetsTheTrialAndReportsItsFailure() throws {
        offer(beside: RestartStatus(.idle))
        link.run(seconds: 1)
        var plan = try JSONCoding.decode(SettingsPlan.self, from: JSONCoding.encode(link.plan.settings))
        #expect(plan.layers == settings && plan.isRestarting && plan.restartFailure == nil)
        let mayRetry = plan.failStart("no memory", isInvalid: false, at: link.now)
        #expect(mayRetry && plan.layers.isEmpty)
        #expect(plan.restartFailure?.digest == SettingsLayer.digest(of: settings))
    }

    /// Each step lets one node read one neighbor's status, or act on a complete round of answers.
    @Test(arguments: 2...4)
    func noTwoNodesRestartAtOnceInAnyOrderOfEvents(count: Int) {
        let now = ContinuousClock.now
        for seed in 1...UInt64(200) {
            var random = seed
            var turns = [RestartTurn?](repeating: nil, count: count)
            var phases = [RestartStatus.Phase](repeating: .idle, count: count)
            var answers = [[NeighborRestart]](repeating: [], count: count)
            var finished = Set<Int>()
            for _ in 0..<5000 where finished.count < count {
                random = random &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
                let node = Int(random >> 33) % count
                if finished.contains(node) { continue }
                if phases[node] == .restarting {
                    phases[node] = .idle
                    finished.insert(node)
                    continue
                }
                var turn = turns[node] ?? RestartTurn(digest: 1, timeout: .zero, at: now)
                phases[node] = turn.isClaiming ? .claiming : .idle
                let others = (0..<count).filter { $0 != node }
                if let other = others.dropFirst(answers[node].count).first {
                    answers[node].append(
                        NeighborRestart(
                            key: "\(other)", name: "\(other)", hasPriority: other < node,
                            status: RestartStatus(phases[other])))
                } else if turn.next(after: exchange(&answers[node], with: []), at: now) == .restart {
                    #expect(!phases.contains(.restarting), "seed \(seed)")
                    phases[node] = .restarting
                }
                turns[node] = turn
            }
            #expect(finished.count == count, "seed \(seed)")
        }
    }

    @Test func theReleasedAnswerIsRead() throws {
        let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appendingPathComponent("../../Data/releases/restart-status/answer.json").standardized
        let bytes = [UInt8](try Data(contentsOf: file))
        let status = try JSONCoding.decode(RestartStatus.self, from: bytes)
        #expect(status.phase == .restarting && status.failure?.digest == 17_293_822_569_102_704_641)
        #expect(try JSONCoding.encode(status) == bytes)
    }
}
