import FleetModel
import Gossip

/// Parses the input as a release, as a client node's report, and as that report's section of last runs.
func checkClientLink(_ input: [UInt8], key: NodeKey) {
    if let images = (try? SiteRelease(parsing: input))?.decision?.active?.images {
        precondition(images.allSatisfy { $0.reference != nil })
    }
    var report = NodeReport(name: "till", site: SiteIdentity(name: "shop"), interval: .seconds(10))
    report.sections = ReportSections()
    report.sections?[ReportSections.Tag(10)] = input
    precondition(report.lastRuns.values.allSatisfy { $0 >= 0 })

    let body = [1] + key.id.bytes + input
    let bytes = body + key.sign(Array("edgenode-client-report-v1\n".utf8) + body)
    guard let signed = try? SignedClientReport(parsing: bytes) else { return }
    precondition((try? SignedReport(parsing: bytes)) == nil)
    var table = ClientNodeTable()
    precondition(table.record(signed, now: 0) == .recorded && table.record(signed, now: 0) == .replayed)
    precondition((try? ClientNodeTable(parsing: table.encoded))?.rows == table.rows)
}
