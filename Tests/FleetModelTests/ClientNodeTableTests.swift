import Gossip
import Support
import Testing

@testable import FleetModel

@Suite struct ClientNodeTableTests {
    private static let folder =
        "/" + #filePath.split(separator: "/").dropLast(2).joined(separator: "/")
        + "/Data/releases/client-link"

    private func fixture(_ name: String) throws -> [UInt8] {
        try #require(try StateFile("\(Self.folder)/\(name)").read())
    }

    private func key(_ number: Int) throws -> NodeKey {
        try #require(try NodeKey(seedBytes: SHA256.hash(Array("\(number)".utf8))))
    }

    /// The node is offline 43 seconds after this report.
    private func report(_ sequence: UInt64 = 1, of number: Int = 0, process: UInt64 = 1) throws
        -> SignedClientReport
    {
        var report = NodeReport(name: "till", site: SiteIdentity(name: "shop"), interval: .seconds(10))
        report.sequence = sequence
        report.origin = ReportOrigin(time: 0, process: process)
        return SignedClientReport(report, key: try key(number))
    }

    @Test func neitherKindOfReportPassesForTheOther() throws {
        let client = try report()
        #expect(try SignedClientReport(parsing: client.bytes).report.name == "till")
        #expect(throws: WireError.self) { try SignedReport(parsing: client.bytes) }
        let node = SignedReport(client.report, key: try key(0))
        #expect(throws: WireError.self) { try SignedClientReport(parsing: node.bytes) }
    }

    @Test func onlyNewReportsAndPollsKeepANodeOnline() throws {
        var table = ClientNodeTable()
        let node = try key(0).id
        let outcomes = [table.record(try report(2), now: 0), table.record(try report(2), now: 40_000)]
        #expect(outcomes == [.recorded, .replayed])
        #expect([43_000, 43_001].map { table.rows[node]?.isOnline(now: $0) } == [true, false])
        table.markSeen(node, at: 100_000)
        #expect([0, 143_000].map { table.rows[node]?.isOnline(now: $0) } == [false, true])
        #expect(table.revision == 1)
        #expect([89, 91].map { table.expired(now: $0 * 86_400_000) } == [[], [node]])
    }

    @Test(arguments: [([1, 1, 2, 3], false), ([1, 2, 1], true)] as [([UInt64], Bool)])
    func aProcessThatReportsAfterItsSuccessorIsAClone(processes: [UInt64], isCloned: Bool) throws {
        var table = ClientNodeTable()
        for (index, process) in processes.enumerated() {
            _ = table.record(try report(UInt64(index), process: process), now: 0)
        }
        let row = try #require(table.rows.values.first)
        #expect(row.isCloned(now: 1000) == isCloned && !row.isCloned(now: 60_000))
    }

    @Test func aFullTableGivesUpOnlyTheNodeThatHasBeenOffLongest() throws {
        var table = ClientNodeTable()
        for number in 0..<ClientNodeTable.limit {
            _ = table.record(try report(of: number), now: Int64(number))
        }
        let extra = try report(of: ClientNodeTable.limit)
        let outcomes = [table.record(extra, now: 2000), table.record(extra, now: 60_000)]
        #expect(outcomes == [.full, .recorded])
        let first = try key(0).id
        #expect(table.rows.count == ClientNodeTable.limit && table.rows[first] == nil)
    }

    @Test func theReleasedFormatsAreRead() throws {
        let bytes = try fixture("member/fleet/client-nodes")
        let table = try ClientNodeTable(parsing: bytes)
        #expect(table.encoded == bytes)
        let report = try #require(table.rows.values.first?.report)
        #expect(report.name == "till-1" && report.lastRuns == ["till": 1])
        let release = try SiteRelease(parsing: try fixture("release.json"))
        #expect(release.decision?.active?.number == 1 && release.decision?.order.time != 0)
    }
}
