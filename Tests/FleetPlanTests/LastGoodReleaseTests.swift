import FleetModel
import Support
import Testing

@testable import FleetPlan

struct LastGoodReleaseTests {
    var node = PlannedNode()
    let candidate = draft(canaries: "shop-1")

    @Test mutating func candidatesNeverDisplaceIt() throws {
        let good = node.release()
        for _ in 1...4 { node.release(candidate) }
        #expect(node.held == [5, 4, 1])
        try node.rollBack()
        try node.rollBack()
        #expect(node.installed?.active == good && node.held == [1, 5])
        try node.rollBack(to: 5)
        #expect(node.held == [5, 1] && node.installed?.rejected == nil)
    }

    @Test mutating func itStaysUntilTwoGoodReleasesFollow() {
        node.release()
        node.release(candidate)
        node.release()
        #expect(node.held == [3, 2, 1])
        node.release()
        #expect(node.held == [4, 3])
    }

    @Test(arguments: [(.failed, 1), (.running, 1), (.succeeded, 2)] as [(RunStatus.State, Int)])
    mutating func aProgramThatEndsDuringTheNextDownloadCounts(state: RunStatus.State, target: Int) throws {
        node.release()
        node.release()
        node.duringFetch = { $0.runs = [2: state] }
        node.release()
        node.view.runs = [:]
        try node.rollBack()
        #expect(node.installed?.active.revision == target)
    }

    @Test(arguments: [(.running, [3, 2]), (.failed, [3, 2, 1])] as [(RunStatus.State, [Int])])
    mutating func aLateSuccessCountsUnlessTheProgramHasFailed(state: RunStatus.State, held: [Int]) {
        node.release()
        node.release()
        node.view.runs = [2: state]
        let third = node.release()
        node.view.runs = [2: .succeeded]
        node.install(third)
        #expect(node.held == held)
    }

    @Test mutating func aPromotionThatTheSiteMissedCounts() {
        node.release()
        node.release(candidate)
        node.lists["till"]?.promoted = true
        node.lists["till"]?.released = nil
        node.release(candidate)
        node.release(candidate)
        #expect(node.held == [4, 3, 2])
    }

    @Test mutating func aRollbackThatTheSiteMissedCounts() {
        let good = node.release()
        node.release()
        node.sign(restoring: good)
        node.release(candidate)
        #expect(node.held == [4, 2, 1])
    }

    @Test mutating func aCandidateWithTheSameContentDoesNotSpoilIt() throws {
        let good = node.release()
        node.install(node.sign(candidate, content: good.content))
        node.release(candidate)
        node.release(candidate)
        try node.rollBack()
        #expect(node.installed?.active == good)
    }

    @Test mutating func aBuildThatTheSiteRolledBackMustBeNamed() throws {
        let good = node.release()
        node.release()
        try node.rollBack()
        node.install(node.sign(content: good.content))
        var record = try #require(node.installed)
        let list = record.active
        #expect(throws: CommandFailure.self) { try record.rollBack(from: list, to: nil) }
        try node.rollBack(to: 2)
        #expect(node.installed?.active.revision == 2)
    }

    @Test mutating func aRollbackLeavesABadRevisionWhileItsFixWaits() throws {
        let good = node.release()
        node.release(candidate)
        node.release(draft(window: "22:00-06:00"))
        try node.rollBack()
        #expect(node.installed?.active == good)
    }

    @Test mutating func aBadPreviousRevisionMakesRoomInItsPlace() {
        node.release()
        let bad = node.release(candidate)
        node.release(candidate)
        node.space = PlannedNode.space(5, 5)
        node.release(candidate)
        #expect(node.steps.contains(.giveUp([bad])) && node.held == [4, 3, 1])
    }

    @Test mutating func aFixThatDoesNotFitBesideItGetsInAfterARollback() {
        let good = node.release()
        node.release(candidate)
        node.space = PlannedNode.space(5, 5)
        let refused = node.install(node.sign())
        #expect(refused.detail?.contains("revision 1, the last good release") == true && node.held == [2, 1])

        let incomplete = exchange(&node.survey, with: SitePlan.Survey())
        node.install(node.sign(restoring: good))
        node.survey = incomplete
        node.release()
        #expect(node.held == [5, 4])
    }

    @Test mutating func theRecordKeepsItAcrossARestart() throws {
        node.release()
        node.release()
        node.view.runs = [2: .failed]
        node.release()
        let decoded = try JSONCoding.decode(
            InstalledRollout.self, from: JSONCoding.encode(node.installed)[...])
        #expect(decoded == node.installed && decoded.rollbackTarget(in: decoded.active)?.revision == 1)
    }
}
