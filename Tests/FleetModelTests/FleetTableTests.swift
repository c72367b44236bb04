import Gossip
import Support
import Testing

@testable import FleetModel

@Suite struct FleetTableTests {
    private var table = FleetTable()
    private let rollout: Rollout = {
        var delivery = Rollout.Delivery()
        delivery.targets = [SiteSelector(rawValue: "shop-*")]
        return Rollout("till", after: nil, Rollout.Content(), delivery, now: 1000)
    }()

    private func report(_ state: RolloutProgress.State, serial: UInt64 = 1000, sequence: UInt64 = 1)
        -> NodeReport
    {
        var report = NodeReport(name: "node", site: SiteIdentity(name: "shop-a"), interval: .seconds(30))
        report.sequence = sequence
        report.rollouts["till"] = NodeReport.Entry(serial: serial, RolloutProgress(state))
        return report
    }

    private func site(at now: Int64, expecting members: [FleetTable.Member] = []) throws -> FleetStatus.Site {
        try #require(table.status(of: [rollout], expecting: members, now: now).sites.first)
    }

    @Test mutating func aSiteHasTheWorstStateOfTheNodesThatAreOnline() throws {
        let (first, second) = (try NodeKey.generate(), try NodeKey.generate())
        _ = table.record(SignedReport(report(.fetching), key: first), now: 0)
        _ = table.record(SignedReport(report(.complete), key: second), now: 100_000)
        #expect(try site(at: 100_000).rollouts["till"]?.state == .fetching)
        #expect(
            try site(at: 124_000).rollouts["till"]?.state == .complete && site(at: 124_000).state == .problem)
        #expect(try site(at: 224_000).state == .offline)
        #expect(try FleetTable(parsing: table.encoded).rows.count == 2)
    }

    @Test mutating func aReportOnAnotherRevisionIsNotComplete() throws {
        let key = try NodeKey.generate()
        _ = table.record(SignedReport(report(.complete, serial: 999), key: key), now: 0)
        #expect(try site(at: 0).rollouts["till"]?.state == .pending)
        #expect(table.record(SignedReport(report(.complete), key: key), now: 0) == .replayed)
        _ = table.record(SignedReport(report(.complete, serial: 1001, sequence: 2), key: key), now: 0)
        #expect(try site(at: 0).rollouts["till"]?.state == .failed)
    }

    @Test func aMemberThatNeverReportedIsUnknown() throws {
        let site = try site(
            at: 0, expecting: [FleetTable.Member(try NodeKey.generate().id, name: "old", site: "shop-a")])
        #expect(site.state == .unknown && site.rollouts["till"]?.state == .pending && site.usage == nil)
    }

    @Test func theLargestReportFitsIntoAURL() throws {
        var report = report(.complete)
        report.site.labels = (0..<16).map { "\($0 + 10)=" + String(repeating: "x", count: 60) }
        for number in 10..<Rollout.countLimit + 10 {
            var progress = RolloutProgress(.failed, String(repeating: "é", count: 1000))
            (progress.bytes, progress.totalBytes) = (.max, .max)
            report.rollouts["\(number)" + String(repeating: "x", count: 61)] = NodeReport.Entry(
                serial: 1 << 53, progress)
        }
        let signed = SignedReport(report, key: try NodeKey.generate())
        #expect(signed.bytes.count <= SignedReport.byteLimit)
        #expect(try SignedReport(parsing: signed.bytes).report.rollouts.count == report.rollouts.count)
    }

    @Test func everyChangedByteIsRefused() throws {
        let key = try NodeKey.generate()
        let (list, signed) = (try SignedRollout(rollout, key: key), SignedReport(report(.complete), key: key))
        #expect(
            try SignedRollout(parsing: list.bytes) == list && SignedReport(parsing: signed.bytes) == signed)
        func changed(_ bytes: [UInt8], at index: Int) -> [UInt8] {
            bytes[..<index] + [bytes[index] ^ 1] + bytes[(index + 1)...]
        }
        for index in list.bytes.indices {
            #expect(throws: WireError.self) { try SignedRollout(parsing: changed(list.bytes, at: index)) }
        }
        for index in signed.bytes.indices {
            #expect(throws: WireError.self) { try SignedReport(parsing: changed(signed.bytes, at: index)) }
        }
    }
}
