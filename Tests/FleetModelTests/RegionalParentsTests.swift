import FleetModel
import Testing

struct RegionalParentsTests {
    private var parents = RegionalParents()

    @Test mutating func aParentCountsWhileItDeliversRecentReports() {
        parents.record(1, of: "shop", through: "north", latest: 1)
        parents.record(3, of: "shop", through: nil, latest: 3)
        // A forwarded report can arrive after a later one.
        parents.record(2, of: "shop", through: "south", latest: 3)
        #expect(parents.nodes(behind: "north") == ["shop"] && parents.nodes(behind: "south") == ["shop"])
        parents.record(18, of: "shop", through: nil, latest: 18)
        #expect(parents.nodes(behind: "north").isEmpty && parents.nodes(behind: "south") == ["shop"])
    }

    @Test mutating func aReportCountsOnlyForItsFirstDelivery() {
        parents.record(1, of: "shop", through: nil, latest: 1)
        parents.record(2, of: "shop", through: "north", latest: 2)
        for sequence: UInt64 in 1...2 { parents.record(sequence, of: "shop", through: "south", latest: 2) }
        #expect(parents.nodes(behind: "north") == ["shop"] && parents.nodes(behind: "south").isEmpty)
    }

    @Test func onlyAReportThatContinuesFromTheChallengeProvesARoute() {
        var challenges = ParentChallenges()
        let now = ContinuousClock.now
        func reply(to sequence: UInt64, through parent: String) -> UInt64? {
            challenges.challenge(sequence, of: "shop", through: parent, latest: 7, lead: 2000, now: now)
        }
        #expect([5, 8, 9].map { reply(to: $0, through: "north") } == [2007, 2007, 2007])
        #expect([2008, 2009].map { reply(to: $0, through: "north") } == [nil, nil])
        // The second report is from after a restart of the node.
        #expect([2008, 900_000].map { reply(to: $0, through: "south") } == [4008, 902_000])
    }

    @Test mutating func aFormerParentGainsNothingFromAnOldReport() {
        parents.record(1, of: "shop", through: "north", latest: 1)
        parents.record(5000, of: "shop", through: "south", latest: 5000)
        parents.record(1, of: "shop", through: "north", latest: 5000)
        #expect(parents.nodes(behind: "north").isEmpty && parents.nodes(behind: "south") == ["shop"])
    }
}
