import FleetModel
import NodeConfig
import Replication
import StatusReport

/// Checks the health of hosted content and the settings that concern it.
package enum HostingChecks {
    private static let subject = "hosting"

    /// Returns the findings about a running node.
    package static func findings(_ status: HostedStatus?) -> [Finding] {
        guard let status else { return [] }
        var findings: [Finding] = status.problems.map { .bad(subject, $0.text, $0.remedy) }
        findings += status.cautions.map { .warning(subject, $0.text, $0.remedy) }
        if !status.isKnown {
            findings.append(.warning(subject, status.summary, "run this command again in a few seconds"))
        }
        return findings.isEmpty
            ? [.good(subject, "all hosted content is stored with all its replicas")] : findings
    }

    /// Returns the findings that need no running node.
    package static func findings(_ configuration: NodeConfiguration) -> [Finding] {
        guard !configuration.hostedTables.isEmpty else { return [] }
        let unknown = Finding.warning(
            subject, "the health of hosted content is unknown without a running node",
            "start the node, or run `edgenode verify`")
        return [unknown]
            + configuration.hostingWarnings(as: configuration.storedMembership).map {
                .warning(subject, $0.text, $0.remedy)
            }
    }
}
