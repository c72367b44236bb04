import Support
import Synchronization

/// The metrics that rarely or never change while the node runs: its version and the expiry of its
/// certificates.
public final class NodeInfoMetricsFamily: Metric {
    private let metadata = Mutex<(version: String, certificates: [NodeStatus.Certificate])>(("", []))

    public init() {}

    package func update(_ status: NodeStatus) {
        metadata.withLock { $0 = (status.version, status.certificates ?? []) }
    }

    public func render(into text: inout String) {
        let (version, certificates) = metadata.withLock { $0 }
        MetricText.family(
            "edgenode_build_info", "Always 1; the label identifies the running version.",
            [([("version", version)], 1)], into: &text)
        MetricText.family(
            "edgenode_certificate_expiry_timestamp_seconds",
            "Certificate expiry as a Unix timestamp, for the server certificate (tls) and the membership certificate (cluster).",
            certificates.map { ([("certificate", $0.name)], $0.expires) }, into: &text)
    }
}
