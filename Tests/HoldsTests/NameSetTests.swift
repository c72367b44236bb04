import HostedLog
import Testing

@Suite("The records of the names that sites use")
struct NameSetTests {
    private static let scope = HostedGroup.repository("site")
    private static let legacyPrefix = "a rollout or [keep] on "

    /// A node of the head office.
    private struct Office {
        var state = LogState()
        let writer: UInt64

        var protected: [String] {
            state.pins(of: .repository("site/app")).map { String($0.dropFirst(13)) }.sorted()
        }

        /// The tags that release 0.4.0 sees protected.
        var plain: [String] {
            let texts = state.protections.all(.use).map(\.text).filter { $0.hasPrefix("oci/") }
            return Set(texts.map { String($0.dropFirst(13)) }).sorted()
        }

        /// - Returns: the number of records written.
        @discardableResult
        mutating func report(_ site: String, _ tags: [String], stays: (String) -> Bool = { _ in false })
            -> Int
        {
            let changes = state.protections.changes(
                using: [scope: Set(tags.map { "oci/site/app:" + $0 })], node: "key-" + site, site: site,
                legacyPrefix: legacyPrefix, writer: "office", stays: stays)
            write(changes.added, .live)
            write(changes.removed, .released)
            return changes.added.count + changes.removed.count
        }

        mutating func write(_ protections: Set<HostedProtection>, _ presence: Presence) {
            let changes = protections.map { HostedChange(.protection($0), presence, .empty) }
            merge(
                state.records(
                    for: changes, by: Author(writer: writer, time: Int64(state.position), witnesses: 1)))
        }

        mutating func merge(_ records: some Sequence<HostedRecord>) {
            for entry in state.entries(for: Array(records), run: writer) { state.apply(entry) }
        }
    }

    @Test func longListsAreSplitIntoRecordsThatFit() {
        let names =
            (0..<400).map { "oci/site/app-\($0 % 7):\($0),x" } + ["oci/" + String(repeating: "n", count: 512)]
        let set = NameSet(Set(names), in: .repository(String(repeating: "h", count: 259)))
        #expect(set.parts.flatMap(\.texts) == names.sorted())
        #expect(set.parts.count > 2 && set.parts.allSatisfy { $0.isEncodable })
    }

    @Test func sitesShareTheRecordsOfEqualLists() {
        var office = Office(writer: 1)
        let tags = (10..<60).map { "\($0)" }
        for site in 0..<20 { office.report("shop-\(site)", tags) }
        #expect(office.state.count == 20 + 1 + tags.count)
        #expect(office.report("shop-0", tags) == 0)
        for site in 1..<20 { office.report("shop-\(site)", ["new"]) }
        #expect(office.protected == tags + ["new"])
        office.report("shop-0", [])
        #expect(office.protected == ["new"])
    }

    @Test func aSetSurvivesIfOneSiteJoinsWhileTheLastLeavesElsewhere() {
        var (one, two) = (Office(writer: 1), Office(writer: 2))
        one.report("a", ["1"])
        two.merge(one.state.records)
        two.report("b", ["1"])
        one.report("a", ["2"])
        one.merge(two.state.records)
        two.merge(one.state.records)
        #expect(one.protected == ["1", "2"] && two.protected == ["1", "2"])
    }

    @Test(arguments: [false, true])
    func aSetWhoseSitesLeftAtDifferentNodesEndsWithTheNextChangeOrOnRequest(isRequested: Bool) {
        var (one, two) = (Office(writer: 1), Office(writer: 2))
        for site in ["a", "b"] { one.report(site, ["1"]) }
        two.merge(one.state.records)
        one.report("a", ["2"])
        two.report("b", ["2"])
        one.merge(two.state.records)
        #expect(one.protected == ["1", "2"])
        if isRequested {
            one.write(one.state.protections.addingUnusedSets(to: []), .released)
        } else {
            one.report("a", [])
        }
        #expect(one.protected == ["2"] && one.plain == ["2"])
    }

    @Test func recordsOfEarlierReleasesLastAsLongAsTheirNames() {
        var office = Office(writer: 1)
        let legacy = ["1", "2"].map {
            HostedProtection(
                .use, in: Self.scope, "oci/site/app:" + $0, node: "key-a", label: Self.legacyPrefix + "a")
        }
        let own = HostedProtection(
            .use, in: Self.scope, "oci/site/app:own", node: "key-a", label: "[keep] on a")
        office.write(Set(legacy + [own]), .live)
        office.report("a", ["2", "3"])
        #expect(office.protected == ["2", "3", "own"])
        #expect(office.state.exists(.protection(legacy[1])))
        office.report("a", [])
        #expect(office.protected == ["own"])
    }

    @Test func aNameGetsItsPlainCopyWhenTheNodeStopsUsingIt() {
        var office = Office(writer: 1)
        let published = HostedProtection(
            .use, in: Self.scope, "oci/site/app:1", node: "office", label: "rollout")
        office.write([published], .live)
        office.report("a", ["1", "2"])
        office.report("b", ["2"])
        #expect(office.state.protections.of(node: NameSet.copyNode).map(\.text) == ["oci/site/app:2"])
        let changes = office.state.protections.addingCopies(to: ([], [published]), writer: "office")
        office.write(changes.added, .live)
        office.write(changes.removed, .released)
        #expect(office.plain == ["1", "2"])
        office.report("a", [])
        #expect(office.plain == ["2"])
    }

    @Test func anUnchangedNameDoesNotLapseWithItsSet() {
        var (one, two) = (Office(writer: 1), Office(writer: 2))
        one.report("a", ["1"])
        two.merge(one.state.records)
        one.report("a", ["1", "2"])
        let lapsed = Set(two.state.protections.all(.use)).filter {
            one.state.record(.protection($0)) != two.state.record(.protection($0))
        }
        #expect(two.state.pins(of: .repository("site/app"), ignoring: lapsed) == ["oci/site/app:1"])
    }

    @Test func namesStayInARepositoryThatTheSiteMayNoLongerPull() {
        var office = Office(writer: 1)
        office.report("a", ["1", "2"])
        office.report("a", ["3"]) { $0.hasSuffix(":1") }
        #expect(office.protected == ["1", "3"])
    }
}
