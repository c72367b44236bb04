import FleetModel
import Testing

@testable import FleetPlan

/// It is noon, so the window is closed.
struct MissedRevisionTests {
    private let nightly = draft(window: "22:00-06:00")
    private var node = PlannedNode()

    init() { node.survey = SitePlan.Survey() }

    @Test mutating func aNodeThatHasMissedTheWindowJoinsItsNeighbors() {
        node.install(node.sign())
        let second = node.sign(nightly)
        #expect(node.install(second).state == .waiting)
        node.view.leadingRevision = second
        #expect(node.install(second).state == .complete)
    }

    @Test(arguments: [false, true])
    mutating func itGoesNoFurtherThanItsNeighbors(isNewMachine: Bool) {
        let first = node.sign()
        node.isInitial = isNewMachine
        if !isNewMachine { node.install(first) }
        node.view.leadingRevision = node.sign(nightly)
        #expect(node.install(node.sign(nightly)).detail == "for the window 22:00-06:00")
        #expect(node.installed?.active.revision == 2)
    }

    @Test mutating func itDoesNotTakeAWithdrawnCandidate() {
        node.install(node.sign())
        node.view.leadingRevision = node.sign(draft(canaries: "shop-1"))
        #expect(node.install(node.sign(nightly)).state == .waiting)
        #expect(node.installed?.active.revision == 1)
    }

    @Test mutating func onlyANewMachineFollowsANewMachine() {
        node.install(node.sign())
        let second = node.sign(nightly)
        var record = InstalledRollout(activating: second, isNewest: true, after: nil)
        func leading(for installed: InstalledRollout?) -> UInt64? {
            let site = SiteIdentity(name: "shop-1")
            let entry = NeighborState.Entry(second, installed: record, site: site, isServed: true)
            return SiteAgreement(second, installed: installed, site: site, neighbors: [entry]).leadingRevision
        }
        #expect(leading(for: node.installed) == second.id)
        record.isFirstInstall = true
        #expect(leading(for: node.installed) == nil)
        #expect(leading(for: nil) == second.id)
    }
}
