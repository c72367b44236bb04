import FoundationEssentials
import Logging
import NodeCluster
import NodeHealth
import Problems
import StatusReport
import Synchronization

/// Follows the expiry of the certificates that the node presents.
package final class CertificateMonitor: Sendable {
    private let cluster: ClusterRuntime?
    private let tlsExpiry = Mutex<Int?>(nil)

    init(cluster: ClusterRuntime?, logger: Logger) {
        self.cluster = cluster
        logger.problems.watch(.node("certificates")) { [weak self] in self?.problems(now: Date()) ?? [] }
    }

    /// Records the expiry of the served TLS certificate, in seconds since 1970.
    func setTLSExpiry(_ expiry: Int) { tlsExpiry.withLock { $0 = expiry } }

    /// Nil if the node presents none.
    package var status: [NodeStatus.Certificate]? {
        let certificates = [
            tlsExpiry.withLock { $0 }.map { NodeStatus.Certificate(name: "tls", expires: $0) },
            cluster?.certificateEnd.map { NodeStatus.Certificate(name: "cluster", expires: $0) },
        ].compactMap(\.self)
        return certificates.isEmpty ? nil : certificates
    }

    private func problems(now: Date) -> [Problem] {
        func date(_ seconds: Int) -> Date { Date(timeIntervalSince1970: TimeInterval(seconds)) }
        let isStrict = cluster?.hasStrictExpiry == true
        return [
            tlsExpiry.withLock { $0 }.flatMap { CertificateExpiry.problem(ofTLS: date($0), now: now) },
            cluster?.certificateEnd.flatMap {
                CertificateExpiry.problem(ofCluster: date($0), now: now, isStrict: isStrict)
            },
        ].compactMap(\.self)
    }
}
