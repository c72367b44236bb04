import HostingConfig  // keep
import NodeConfig
import StatusModel
import StatusReport

/// Checks the health of hosted content and the settings that concern it.
enum HostingChecks {
    private static let subject = "hosting"

    /// Returns the findings about a running node, apart from its problems.
    static func findings(_ status: HostedStatus?) -> [Finding] {
        guard let status else { return [] }
        guard status.isKnown else {
            return [.warning(subject, status.summary, "run this command again in a few seconds")]
        }
        let isHealthy = status.problems.isEmpty && status.cautions.isEmpty
        return isHealthy ? [.good(subject, "all hosted content is stored with all its replicas")] : []
    }

    /// Returns the findings that need no running node.
    static func findings(_ configuration: NodeConfiguration) -> [Finding] {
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
