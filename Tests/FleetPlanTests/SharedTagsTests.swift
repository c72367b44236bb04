import FleetModel
import Testing

@testable import FleetPlan

struct SharedTagsTests {
    var node = PlannedNode()

    var winner: String? { SharedTags(node.view.records).winner(of: "site/app:stable")?.rollout }

    /// Signs a revision that does not target the site, and runs an attempt for it.
    @discardableResult
    mutating func drop(_ name: String) -> Rollout {
        var elsewhere = draft()
        elsewhere.delivery.targets = [SiteSelector(rawValue: "ship-*")]
        return node.release(elsewhere, of: name)
    }

    @Test mutating func theNewestActiveRevisionWinsAndTheLoserIsComplete() {
        let till = node.release()
        node.release(of: "kiosk")
        node.release(draft(window: "22:00-06:00"))
        #expect(winner == "kiosk")
        let result = node.keep(till)
        #expect(result.state == .complete)
        #expect(result.detail?.hasPrefix("rollout kiosk moves a shared tag;") == true)
    }

    @Test(arguments: [true, false])
    mutating func aRollbackWinsUntilItsRolloutHasAnotherRevision(isAtTheSite: Bool) throws {
        let good = node.release()
        node.release()
        if isAtTheSite { try node.rollBack() } else { node.install(node.sign(restoring: good)) }
        node.release(of: "kiosk")
        #expect(winner == "till")
        node.release()
        node.release(of: "kiosk")
        #expect(winner == "kiosk")
    }

    @Test mutating func theTagReturnsWhenTheWinnerNoLongerNamesIt() {
        node.release()
        let old = node.release(of: "kiosk")
        node.install(node.sign(of: "kiosk", content: Rollout.Content()))
        #expect(winner == "till" && node.steps.contains(.switchTags(of: [old.content, Rollout.Content()])))
    }

    @Test mutating func anUntargetedRolloutIsReleasedWhenAnotherTakesOverATag() {
        node.release(of: "late")
        let list = drop("late")
        #expect(winner == "late")
        node.release()
        node.install(list)
        #expect(winner == "till" && node.view.records["late"] == nil)
    }

    @Test mutating func anUntargetedRolloutStaysIfItSharesOnlyAnImage() {
        let late = node.release(of: "late")
        var database = late.content
        database.images.removeFirst()
        node.install(node.sign(content: database))
        drop("late")
        #expect(winner == "late")
    }

    @Test mutating func anUntargetedRolloutMakesRoomBeforeThePreviousRevision() {
        node.release()
        node.release()
        node.install(node.sign(of: "late", content: Rollout.Content()))
        drop("late")
        #expect(node.view.records["late"]?.isTargeted == false)
        node.space = PlannedNode.space(5, 5)
        node.release()
        var givenUp: [Rollout] = []
        for case .giveUp(let revisions) in node.steps { givenUp += revisions }
        #expect(givenUp.map(\.name) == ["late"] && node.view.records["late"] == nil)
    }
}
