import FoundationEssentials
import Gossip
import Problems

/// Decides when the end of a certificate's validity is a problem.
package enum CertificateExpiry {
    private static let tlsNotice: TimeInterval = 14 * 86_400
    private static let clusterNotice: TimeInterval = 30 * 86_400

    package static func problem(ofTLS end: Date, now: Date) -> Problem? {
        guard end.timeIntervalSince(now) < tlsNotice else { return nil }
        return Problem(
            end <= now ? .tlsCertificateExpired : .tlsCertificateExpiring, ["day": TrustError.day(end)])
    }

    /// - Parameter isStrict: `cluster.strict_expiry`, without which the date has no effect.
    package static func problem(ofCluster end: Date, now: Date, isStrict: Bool) -> Problem? {
        guard isStrict, end.timeIntervalSince(now) < clusterNotice else { return nil }
        return Problem(.clusterCertificateExpiring, ["day": TrustError.day(end)])
    }
}
