import Bandwidth
import FleetModel
import Testing

@testable import FleetPlan

struct UpkeepPlanTests {
    var node = PlannedNode()
    var progress = SiteProgress()
    let interval = Duration.seconds(30)

    func entry(for list: Rollout) -> RolloutProgress? {
        progress.report(on: [(list, false)], rejections: [:])["till"]?.progress
    }

    @Test mutating func theActiveRevisionIsRepairedAndCheckedOutsideItsWindow() {
        node.view.time = WeekTime(day: 0, minute: 23 * 60)
        let active = node.release(draft(window: "22:00-06:00"))
        node.view.time = nil
        node.keep(active)
        let expected: [SitePlan.Step] = [
            .survey(active), .switchTags(of: [active.content]), .check(.policy, active), .measureSpace,
            .fetch(active, during: nil), .check(.checksums, active), .check(.clients, active),
        ]
        #expect(Array(node.steps.dropLast()) == expected)
    }

    @Test mutating func theTargetOfARollbackWaitsForTheWindowAndDisplacesNothing() {
        let target = node.release()
        let active = node.release()
        let waiting = node.sign(draft(window: "22:00-06:00"))
        let closed = node.run(UpkeepPlan(rollbackTarget: target, list: waiting), of: "till")
        #expect(closed.state == .waiting)
        let open = node.run(UpkeepPlan(rollbackTarget: target, list: active), of: "till")
        #expect(open.state == .complete && node.hasFetched)
        node.space = PlannedNode.space(5, 5)
        let full = node.run(UpkeepPlan(rollbackTarget: target, list: active), of: "till")
        #expect(full.state == .failed && node.held == [2, 1])
    }

    @Test mutating func aRevisionIsCompleteOnlyAfterItsOwnCheck() {
        let first = node.sign()
        progress.keep(RolloutProgress(.complete), of: first, interval: interval)
        let second = node.sign()
        _ = progress.finish(RolloutProgress(.complete), of: second, interval: interval)
        #expect(entry(for: second)?.state == .pending)
        progress.keep(RolloutProgress(.failed, "locked out"), of: second, interval: interval)
        #expect(entry(for: second)?.state == .failed)
        progress.keep(RolloutProgress(.complete), of: second, interval: interval)
        #expect(entry(for: second)?.state == .complete && progress.faults.isEmpty)
    }

    @Test mutating func aFaultShowsWhileTheNewestRevisionWaits() {
        let active = node.sign()
        let newest = node.sign()
        _ = progress.finish(RolloutProgress(.waiting), of: newest, interval: interval)
        var pauses: [Duration] = []
        for _ in 1...10 {
            pauses.append(
                progress.keep(RolloutProgress(.failed, "locked out"), of: active, interval: interval))
        }
        progress.recordRepair(RolloutProgress(.fetching), of: active)
        #expect(entry(for: newest)?.state == .waiting && progress.faults == ["till": "locked out"])
        #expect(pauses.max() == interval * 4)
    }
}
