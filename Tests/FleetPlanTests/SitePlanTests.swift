import Bandwidth
import FleetModel
import Testing

@testable import FleetPlan

struct SitePlanTests {
    var node = PlannedNode()

    @Test mutating func holdsBeforeItFetchesAndSavesBeforeItSwitches() {
        let first = node.release()
        let second = node.sign()
        let result = node.install(second)
        #expect(result.state == .complete)
        let (old, new) = (first.content, second.content)
        let expected: [SitePlan.Step] = [
            .check(.pins, second), .check(.policy, second), .hold([old], pending: new), .survey(second),
            .countTransfer(second, plainBytes: 10 << 20), .measureSpace, .fetch(second, during: nil),
            .fetchAttachments(new), .check(.requirements, second), .check(.checksums, second),
            .hold([old, new], pending: nil), .save(node.installed), .switchTags(of: [old, new]),
            .endFirstInstall,
            .hold([new, old], pending: nil),
        ]
        #expect(Array(node.steps.dropLast()) == expected)
    }

    @Test(
        arguments: [
            (10, 10, 10, true, true), (10, 9, 10, true, false), (10, 0, 9, true, true),
            (5, 0, 5, true, false),
            (1, 1, 8, false, true), (-5, -5, 14, false, true),
        ] as [(Int64, Int64, Int64, Bool, Bool)])
    mutating func givesUpThePreviousRevisionOnlyIfThatHelps(
        forContent: Int64, besideDeltas: Int64, gain: Int64, completes: Bool, keepsPrevious: Bool
    ) {
        let first = node.release()
        let second = node.release()
        node.space = PlannedNode.space(forContent, besideDeltas)
        node.revisionSize = gain
        let result = node.install(node.sign())
        #expect(result.state == (completes ? .complete : .failed))
        #expect(node.steps.contains(.giveUp([first])) != keepsPrevious)
        guard !completes else { return }
        #expect(result.detail?.hasPrefix("not enough space: needs 11 MiB, has 9 MiB") == true)
        #expect(node.steps.dropLast().last == .hold([second.content, first.content], pending: nil))
    }

    @Test mutating func givesUpNothingBeforeTheWindowOpens() {
        node.release()
        node.release()
        node.space = PlannedNode.space(5, 5)
        let result = node.install(node.sign(draft(window: "22:00-06:00")))
        #expect(result.state == .waiting && node.held == [2, 1])
    }

    @Test(arguments: [(23 * 60, true), (12 * 60, false), (nil, false)] as [(Int?, Bool)])
    mutating func fetchesOnlyInAWindowThatIsKnownToBeOpen(minute: Int?, isOpen: Bool) {
        node.view.time = minute.map { WeekTime(day: 0, minute: $0) }
        let result = node.install(node.sign(draft(window: "22:00-06:00")))
        #expect(result.detail == (isOpen ? nil : "for the window 22:00-06:00"))
        #expect(node.hasFetched == isOpen)
    }

    @Test(arguments: ["shop-0", "shop-1"])
    mutating func aNewMachineGetsTheReleasedRevisionAtOnce(canary: String) {
        node.isInitial = true
        let released = node.sign(draft(window: "22:00-06:00"))
        let result = node.install(node.sign(draft(canaries: canary, window: "22:00-06:00")))
        #expect(result.state == .waiting)
        #expect(node.installed?.active.id == released.id)
        let expected: [SitePlan.Step] = [
            .hold([released.content], pending: nil), .survey(released),
            .switchTags(of: [released.content], activating: released),
        ]
        #expect(Array(node.steps[2...4]) == expected)
    }

    @Test mutating func oneOfThreeNodesFetchesAndTheOthersWaitForIt() {
        let rollout = node.sign(draft(replicas: 1))
        var results: [RolloutProgress.State] = []
        for number in 1...3 {
            node.installed = nil
            node.view.node = nodeID(number)
            node.view.neighbors = (1...3).filter { $0 != number }.map(nodeID)
            node.survey.isAtNeighbors = false
            let result = node.install(rollout)
            results.append(result.state)
            guard result.state == .waiting else { continue }
            node.survey.isAtNeighbors = true
            let later = node.install(rollout)
            #expect(later.state == .complete && !node.hasFetched)
        }
        #expect(results.count { $0 == .complete } == 1)
    }

    @Test mutating func settingsThatMayLiftADenialApplyFirstAndOnlyOnce() {
        let first = node.sign(settings: "deny")
        node.install(first)
        node.denied = .policy
        let second = node.sign(settings: "allow")
        let early = node.install(second)
        let repeated = node.install(second)
        #expect(early == SitePlan.waitingForSettings)
        #expect(repeated.state == .failed)
        #expect(node.installed?.settings == "allow" && node.installed?.active == first)
    }

    @Test mutating func aLocalRollbackLastsUntilOtherContentIsSigned() throws {
        let first = node.release()
        let second = node.release()
        try node.rollBack()
        let stayed = node.install(second)
        #expect(stayed.state == .rolledBack && node.installed?.active == first)
        let third = node.release()
        #expect(node.installed?.active == third && node.installed?.rejected == nil)
    }

    @Test mutating func aRollbackToHeldContentNeedsNoNetworkNoSpaceAndNoConsentOfAPin() {
        let good = node.release()
        node.release()
        node.survey = SitePlan.Survey()
        node.space = PlannedNode.space(-50, -50)
        node.denied = .pins
        let result = node.install(node.sign(restoring: good))
        #expect(result.state == .complete && node.installed?.active.content == good.content)
        #expect(!node.hasFetched && !node.steps.contains(.fetchAttachments(good.content)))
    }

    @Test mutating func aSiteKeepsARolloutThatDropsItUntilTheRolloutIsRemoved() {
        let first = node.sign(settings: "rule")
        node.install(first)
        var second = node.sign()
        second.delivery.targets = [SiteSelector(rawValue: "ship-*")]
        let dropped = node.install(second)
        #expect(dropped.state == .untargeted && node.installed?.active == first)
        #expect(node.installed?.settings == nil)
        second.removed = true
        node.install(second)
        #expect(node.installed == nil && node.steps.contains(.hold([], pending: nil)))
    }

    @Test mutating func failuresBackOffAndARemovalEndsTheAttempts() {
        var progress = SiteProgress()
        var rollout = node.sign()
        let pauses = (0..<10).map { _ in
            progress.finish(RolloutProgress(.failed), of: rollout, interval: .seconds(30))
        }
        #expect(pauses == [2, 4, 8, 16, 32, 64, 128, 256, 256, 256].map { Duration.seconds($0) })
        #expect(progress.started == ["till"])
        rollout.removed = true
        let pause = progress.finish(RolloutProgress(.untargeted), of: rollout, interval: .seconds(30))
        #expect(pause == nil && progress.report(on: [(rollout, false)], rejections: [:]).isEmpty)
    }
}
