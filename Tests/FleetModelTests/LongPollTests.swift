import Gossip
import Support
import Testing

@testable import FleetModel

@Suite struct LongPollTests {
    private static let folder =
        "/" + #filePath.split(separator: "/").dropLast(2).joined(separator: "/") + "/Data/releases/long-poll"

    private func fixture(_ name: String) throws -> [UInt8] {
        try #require(try StateFile("\(Self.folder)/\(name)").read())
    }

    private func request(_ query: String) throws -> PollRequest {
        try PollRequest { name in
            query.split(separator: "&").first { $0.hasPrefix(name + "=") }.map {
                String($0.dropFirst(name.count + 1))
            }
        }
    }

    private func node(in table: FleetTable, at now: Int64) throws -> FleetStatus.Node {
        try #require(table.status(of: [], expecting: [], now: now).sites.first?.nodes.first)
    }

    @Test func aRequestKeepsItsEncoding() throws {
        let query = "w=AAECAwQFBgcICQoL&t=55000.2&for=AAAAAQAAAAI"
        let poll = try request(query)
        #expect(poll.timing == PollRequest.Timing(lasting: .seconds(110), silence: .seconds(55)))
        #expect(poll.ticket == Array(0..<12) && poll.neighbors?.count == 2 && poll.query == query)
        #expect(try request("w=AAECAwQFBgcICQoL&for=").neighbors == [])
    }

    @Test func theReleasedReplyAndTableAreRead() throws {
        let reply = try SyncReply(parsing: try fixture("reply"))
        #expect(reply.session?.isRenewable == true)
        #expect(try reply.encoded == fixture("reply"))
        #expect(try PollResult(parsing: try fixture("result")).encoded == (try fixture("result")).suffix(13))
        let row = try #require(try FleetTable(parsing: try fixture("reports")).rows.first?.value)
        #expect(row.latest.confirmed >= 2000)
    }

    @Test func aPollKeepsANodeOnlineAtBothHeadOfficeNodes() throws {
        let key = try NodeKey.generate()
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop-a"), interval: .seconds(30))
        report.origin = ReportOrigin(time: 0, process: 1)
        var (polled, other) = (FleetTable(), FleetTable())
        _ = polled.record(SignedReport(report, key: key), now: 0)
        other = polled
        polled.markSeen(key.id, at: 3_000_000)
        try other.merge(presence: polled.presence(since: 2_999_000, now: 3_001_000), now: 3_001_000)
        for table in [polled, other, try FleetTable(parsing: polled.encoded)] {
            let seen = try node(in: table, at: 3_123_000)
            #expect(seen.state == .ok && seen.lastSeenSeconds == 123 && seen.clockSkewSeconds == 0)
            #expect(try node(in: table, at: 3_124_000).state == .offline)
        }

        // A poll confirms only the report that it follows.
        report.sequence += 1
        _ = polled.record(SignedReport(report, key: key), now: 3_200_000)
        polled.markSeen(key.id, at: 3_300_000)
        try other.merge(presence: polled.presence(since: 0, now: 3_300_000), now: 3_300_000)
        #expect(try node(in: other, at: 3_300_000).state == .offline)
    }
}
