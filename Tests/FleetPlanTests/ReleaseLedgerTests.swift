import FleetModel
import Gossip
import Support
import Testing

@testable import FleetPlan

/// The revisions 1 to 3 of a rollout, whose IDs are their numbers.
private let revisions: [Rollout] = (1...3).reduce(into: []) { all, build in
    all.append(Rollout("till", after: all.last, Builds(app: 2 * build).content, draft().delivery, now: 1))
}

private let rollback = SiteRelease.Order(newest: 2, time: 100)

private func record(_ number: Int, rollback: SiteRelease.Order? = nil, ended: [SiteRelease.Order] = [])
    -> ReleaseRecord
{
    let revision = revisions[number - 1]
    var record = ReleaseRecord(active: revision, order: rollback ?? SiteRelease.Order(newest: revision.id))
    record.rollback = rollback
    record.ended = ended
    return record
}

private func report(_ record: ReleaseRecord?, site: String = "shop-1") -> NodeReport {
    var report = NodeReport(name: "n1", site: SiteIdentity(name: site), interval: .seconds(30))
    report.sections = ReportSections()
    guard let record else { return report }
    var entry = NodeReport.Entry(serial: 3, RolloutProgress(.complete))
    entry.progress.activeRevision = record.revision
    entry.record = record
    report.rollouts["till"] = entry
    return report
}

private func ledger(after records: [ReleaseRecord]) -> ReleaseLedger {
    var ledger = ReleaseLedger()
    for record in records {
        ledger.add(report(record), ofSite: "shop", lists: [revisions[2]]) { _, _ in true }
    }
    return ledger
}

extension ReleaseLedger {
    fileprivate func news(for record: ReleaseRecord?) -> ReleaseRecord? {
        news(for: report(record), ofSite: "shop")["till"]
    }
}

struct ReleaseLedgerTests {
    private func fixture(_ name: String) throws -> [UInt8] {
        let tests = "/" + #filePath.split(separator: "/").dropLast(2).joined(separator: "/")
        return try #require(try StateFile("\(tests)/Data/releases/0.7.0/site-records/\(name)").read())
    }

    @Test func aRollbackStaysUntilANodeHasEndedIt() {
        let rolledBack = record(1, rollback: rollback)
        for records in [[rolledBack, record(2), record(3)], [record(3), record(2), rolledBack]] {
            #expect(ledger(after: records).news(for: nil) == rolledBack)
        }
        let fixed = record(3, ended: [rollback])
        for records in [[rolledBack, fixed], [fixed, rolledBack], [fixed, record(3), rolledBack]] {
            #expect(ledger(after: records).news(for: rolledBack) == fixed)
        }
    }

    @Test func onlyANodeThatIsBehindIsTold() {
        let kept = ledger(after: [record(2)])
        #expect(kept.news(for: record(1)) == record(2))
        #expect(kept.news(for: record(2)) == nil)
        #expect(kept.news(for: report(nil), ofSite: "depot").isEmpty)

        var ofLastRelease = report(record(2))
        ofLastRelease.rollouts["till"]?.record = nil
        #expect(kept.news(for: ofLastRelease, ofSite: "shop").isEmpty)
    }

    @Test func recordsOfUnknownListsAndOfOtherTargetsAreNotKept() {
        var kept = ledger(after: [record(1, rollback: SiteRelease.Order(newest: 4, time: 1))])
        #expect(kept == ReleaseLedger())
        kept = ledger(after: [record(1, rollback: rollback)])
        kept.add(report(nil, site: "depot"), ofSite: "shop", lists: [revisions[2]]) { _, _ in true }
        #expect(kept == ReleaseLedger())
    }

    @Test func aRecordThatCannotBeRestoredGivesWayToALaterOne() {
        var kept = ledger(after: [record(1, rollback: rollback)])
        kept.add(report(record(3)), ofSite: "shop", lists: [revisions[2]]) { record, _ in record.active == 3 }
        #expect(kept.news(for: nil) == record(3))
    }

    @Test func theUsualRecordAddsFourBytesToAReport() throws {
        let key = try NodeKey.generate()
        var plain = report(record(3))
        let signed = SignedReport(plain, key: key)
        #expect(try SignedReport(parsing: signed.bytes).report.rollouts["till"]?.record == record(3))
        plain.rollouts["till"]?.record = nil
        #expect(signed.bytes.count - SignedReport(plain, key: key).bytes.count == 4)
    }

    @Test func theStoredFormatsOpen() throws {
        let stored = try ReleaseLedger(parsing: try fixture("site-releases"))
        #expect(stored.encoded == (try fixture("site-releases")))

        let table = try FleetTable(parsing: try fixture("reports"))
        let reported = try #require(table.rows.values.first?.signed.report.rollouts["till"]?.record)
        #expect(reported.revision == 1 && reported.rollback != nil && reported.ended.count == 1)

        let reply = try SyncReply(parsing: try fixture("reply"))
        #expect(reply.records == ["till": reported])
        #expect(reply.encoded == (try fixture("reply")))

        struct Releases: Decodable { let decisions: [String: SiteRelease.Decision] }
        let decisions = try JSONCoding.decode(Releases.self, from: try fixture("releases.json")).decisions
        let decision = try #require(decisions["till"])
        #expect(decision.order == reported.order)
        #expect(TagPrecedence(of: decision, rollout: "till").isRollback)
        #expect(SharedTags(following: decisions).winners.count == 1)
    }
}
