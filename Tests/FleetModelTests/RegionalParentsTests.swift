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

    @Test mutating func aFormerParentGainsNothingFromAnOldReport() {
        parents.record(1, of: "shop", through: "north", latest: 1)
        parents.record(5000, of: "shop", through: "south", latest: 5000)
        parents.record(1, of: "shop", through: "north", latest: 5000)
        #expect(parents.nodes(behind: "north").isEmpty && parents.nodes(behind: "south") == ["shop"])
    }
}
