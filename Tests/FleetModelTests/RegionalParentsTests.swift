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

    @Test func theAnswerToAChallengeProvesOnlyItsRoute() throws {
        func reply(to sequence: UInt64, through parent: String, _ office: inout ParentChallenges) -> UInt64? {
            office.challenge(sequence, of: "shop", through: parent, latest: 7)
        }
        var (first, second) = (ParentChallenges(), ParentChallenges())
        let challenge = reply(to: 8, through: "north", &first)
        let answer = try #require(challenge) + 1
        // Another node of the head office gets the answer.
        let replies = [
            reply(to: answer, through: "south", &second), reply(to: answer, through: "north", &second),
            reply(to: answer + 100, through: "north", &second),
            reply(to: answer + 100, through: "north", &first),
        ]
        #expect(answer > 9 && replies.map { $0 == nil } == [false, true, true, false])
    }

    @Test mutating func aFormerParentGainsNothingFromAnOldReport() {
        parents.record(1, of: "shop", through: "north", latest: 1)
        parents.record(5000, of: "shop", through: "south", latest: 5000)
        parents.record(1, of: "shop", through: "north", latest: 5000)
        #expect(parents.nodes(behind: "north").isEmpty && parents.nodes(behind: "south") == ["shop"])
    }
}
