import Certificates
import Support

/// The certificates and the key with which a member answers TLS for `ClientTag.serverName`, as PEM. None expires.
package struct ServerIdentity: Sendable {
    /// The CA, which can certify no other name.
    package let authority: String
    /// The server's certificate, followed by `authority`.
    package let chain: String
    package let key: String

    /// - Parameter attachment: bytes that the server's certificate carries.
    init(for tag: ClientTag, authorityKey: PrivateKey, attachment: [UInt8]? = nil) throws {
        guard let host = HostName(tag.serverName) else {
            throw CommandFailure(.badData, "\(tag.serverName) is not a valid host name")
        }
        let issuer = try CertificateAuthority(key: authorityKey, onlyFor: host)
        let serverKey = try PrivateKey()
        let certificate = try issuer.issue(to: serverKey.publicKey, for: [host], attachment: attachment)
        authority = issuer.certificate.pem
        chain = certificate.pem + authority
        key = serverKey.pem
    }

    /// Returns the CA whose public key has the hash `pin` as PEM, if it is among the certificates of a TLS handshake. Only a
    /// later handshake that is verified with this CA proves that the server has its key.
    /// - Parameter certificates: DER encodings.
    package static func authority(withPin pin: Digest, among certificates: [[UInt8]]) -> String? {
        certificates.compactMap { try? Certificate(der: $0) }.first { certificate in
            guard let key = try? certificate.publicKey else { return false }
            return Digest(of: key.der) == pin && certificate.isSigned(by: certificate)
        }?.pem
    }
}
