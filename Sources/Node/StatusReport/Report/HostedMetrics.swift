import Support
import Synchronization

/// The health of hosted content. A node that hosts nothing has none of these series, and a count that is unknown is
/// omitted rather than reported as 0.
public final class HostedMetricsFamily: Metric {
    private let status = Mutex<HostedStatus?>(nil)

    public init() {}

    package func update(_ status: HostedStatus?) { self.status.withLock { $0 = status } }

    public func render(into text: inout String) {
        guard let status = status.withLock({ $0 }) else { return }
        func gauge(_ name: String, _ help: String, _ value: Int?) {
            MetricText.family(name, help, [([], value)], into: &text)
        }
        gauge(
            "edgenode_hosted_health_known",
            "1 if the replicas of hosted content have been counted, 0 until the peers have been asked.",
            status.isKnown ? 1 : 0)
        gauge(
            "edgenode_hosted_missing", "Hosted tags and module versions of which some part is on no node.",
            status.missing?.total)
        gauge(
            "edgenode_hosted_unavailable",
            "Hosted tags and module versions of which some part can only be on unreachable nodes.",
            status.unavailable?.total)
        gauge(
            "edgenode_hosted_under_replicated",
            "Hosted tags and module versions that can be pulled but have too few replicas.",
            status.underReplicated?.total)
        gauge(
            "edgenode_hosted_unconfigured",
            "Repositories and modules that have hosted content but no table in the configuration.",
            status.unconfigured.total)
        gauge(
            "edgenode_hosted_log_writable",
            "0 while changes from peers cannot be written to the log of hosted content, 1 otherwise.",
            status.logFailure == nil ? 1 : 0)
    }
}
