import NIOCore
import NIOSSL
import Support
import Synchronization

/// A second certificate for the server's key. Only clients that ask for a name which the main certificate lacks get it.
struct AdditionalCertificate: Sendable {
    private let chain: [NIOSSLCertificate]
    private let names: Set<String>

    /// Returns nil if the file is missing or invalid, which must not affect the main certificate. Blocks.
    init?(file: String, besides main: NIOSSLCertificate) {
        guard let chain = try? NIOSSLCertificate.fromPEMBytes(PEMFile.certificates(in: file)),
            let own = chain.first
        else { return nil }
        self.chain = chain
        names = Self.dnsNames(of: own).subtracting(Self.dnsNames(of: main))
    }

    private static func dnsNames(of certificate: NIOSSLCertificate) -> Set<String> {
        let names = certificate._subjectAlternativeNames().filter { $0.nameType == .dnsName }
        return Set(names.map { String(decoding: $0.contents, as: UTF8.self).lowercased() })
    }

    /// Returns the callback that selects the certificate by the client's SNI.
    func selector(_ rejections: CertificateRejections) -> NIOSSLContextCallback {
        { client, promise in
            var changes = NIOSSLContextConfigurationOverride()
            if let name = client.serverHostname?.lowercased(), names.contains(name) {
                changes.certificateChain = chain.map { .certificate($0) }
                rejections.noteOffer(for: name)
            }
            promise.succeed(changes)
        }
    }
}

/// Records the last client that has rejected the additional certificate.
package final class CertificateRejections: Sendable {
    package struct Rejection: Sendable {
        /// The client's address.
        package let client: String
        /// The name that it asked for.
        package let name: String
        package let time: ContinuousClock.Instant
    }

    /// NIOSSL does not tell the callback its connection, so a failure within this time is attributed to the last offer.
    private static let handshakeTime = Duration.seconds(2)

    private let offer = Mutex<(name: String, time: ContinuousClock.Instant)?>(nil)
    private let rejection = Mutex<Rejection?>(nil)

    package var last: Rejection? { rejection.withLock { $0 } }

    func noteOffer(for name: String) { offer.withLock { $0 = (name: name, time: ContinuousClock.now) } }

    func note(_ error: any Error, from client: String?) {
        // A client that only looks at the certificate disconnects without an alert.
        guard case .handshakeFailed(let cause)? = error as? NIOSSLError, !"\(cause)".contains("EOF"),
            let client,
            let offered = offer.withLock({ $0 }), ContinuousClock.now - offered.time < Self.handshakeTime
        else { return }
        let address = client.replacing("::ffff:", with: "")
        rejection.withLock { $0 = Rejection(client: address, name: offered.name, time: .now) }
    }
}
