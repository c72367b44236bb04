import HTTPFront
import Problems

extension CertificateRejections {
    /// How long a rejection is reported.
    private static let lifetime = Duration.seconds(900)

    /// Names the last client that has rejected the certificate for a new name of the head office.
    package var problem: Problem? {
        guard let last, ContinuousClock.now - last.time < Self.lifetime else { return nil }
        return Problem(.certificateRejected, subject: last.name, ["client": last.client])
    }
}
