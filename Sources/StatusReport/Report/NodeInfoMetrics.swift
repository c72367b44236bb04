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
        MetricText.head(
            "edgenode_build_info", "Always 1; the labels identify the running version.", kind: "gauge",
            into: &text)
        text += "edgenode_build_info{version=\"\(MetricText.escaped(version))\"} 1\n"
        guard !certificates.isEmpty else { return }
        let name = "edgenode_certificate_expiry_timestamp_seconds"
        MetricText.head(
            name,
            "Certificate expiry as a Unix timestamp, for the server certificate (tls) and the membership certificate (cluster).",
            kind: "gauge", into: &text)
        for certificate in certificates {
            text += "\(name){certificate=\"\(certificate.name)\"} \(certificate.expires)\n"
        }
    }
}
