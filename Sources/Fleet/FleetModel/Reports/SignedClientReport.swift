import Gossip
import Support

/// A client node's report to one of the site's nodes, with a valid signature of that client node.
///
/// It has the encoding of `SignedReport` and a signature domain of its own, so no release takes it for a node's report.
/// `report.site` is only a claim: the client node belongs to the site of the node that has accepted the report.
///
/// `report.rollouts` has an entry for each revision that is active on the client node. Its `serial` is that revision's
/// `id`, and its `progress.run` is the runner's status for that revision, or nil without a runner.
package struct SignedClientReport: Sendable, Equatable {
    private static let domain = "edgenode-client-report-v1\n"

    private let signed: SignedReport

    package var report: NodeReport { signed.report }
    package var node: NodeID { signed.node }
    package var bytes: [UInt8] { signed.bytes }

    package init(_ report: NodeReport, key: NodeKey) {
        signed = SignedReport(report, key: key, domain: Self.domain)
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        signed = try SignedReport(parsing: bytes, domain: Self.domain)
    }
}

extension NodeReport {
    private static let lastRunsTag = ReportSections.Tag(10)

    /// The number of the revision for which each runner's program last succeeded, by the rollout's name. Only a client
    /// node lists the runners whose entries show that success too. Any other missing runner is unknown.
    package var lastRuns: [String: Int] {
        get { (try? Self.lastRuns(in: sections?[Self.lastRunsTag] ?? [])) ?? [:] }
        set {
            var writer = WireWriter()
            for (name, revision) in newValue.sorted(by: { $0.key < $1.key }) {
                writer.writeText(name)
                writer.writeNumber(revision)
            }
            sections?[Self.lastRunsTag] = newValue.isEmpty ? nil : writer.bytes
        }
    }

    private static func lastRuns(in bytes: [UInt8]) throws(WireError) -> [String: Int] {
        var reader = WireReader(bytes)
        var runs: [String: Int] = [:]
        while !reader.isAtEnd {
            let name = try reader.readText(limit: 63)
            runs[name] = try reader.readCount(limit: 1 << 31)
        }
        return runs
    }
}
