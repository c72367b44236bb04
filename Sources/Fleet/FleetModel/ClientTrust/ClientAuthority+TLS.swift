import Certificates
import Support

extension ClientAuthority {
    /// The certificates and the key with which a member answers for `ClientTag.serverName`, as PEM.
    package struct ServerIdentity: Sendable {
        /// The CA, which can certify no other name. Each member's copy verifies the certificates of all members.
        package let authority: String
        /// The server's certificate, followed by `authority`.
        package let chain: String
        package let key: String
    }

    private var authorityKey: PrivateKey {
        get throws(CryptoError) {
            try PrivateKey(seed: secret.keyedHash("edgenode client CA v1", [], count: 32))
        }
    }

    /// Creates a key and a certificate that never expires.
    package func makeServerIdentity() throws -> ServerIdentity {
        guard let host = HostName(tag.serverName) else {
            throw CommandFailure(.badData, "\(tag.serverName) is not a valid host name")
        }
        let authority = try CertificateAuthority(key: try authorityKey, onlyFor: host)
        let key = try PrivateKey()
        let certificate = try authority.issue(to: key.publicKey, for: [host])
        return ServerIdentity(
            authority: authority.certificate.pem, chain: certificate.pem + authority.certificate.pem,
            key: key.pem)
    }

    /// - Parameter addresses: `host:port` of members' client listeners. The token has the first eight.
    package func token(_ grant: ClientGrant, site: String, addresses: [String]) throws -> ClientToken {
        ClientToken(
            site: site, tag: tag, pin: Digest(of: try authorityKey.publicKey.der),
            addresses: Array(addresses.prefix(ClientToken.addressLimit)), grant: seal(grant))
    }
}

extension ClientToken {
    /// Returns the token's CA as PEM, if it is among the certificates of a TLS handshake. Only a later handshake that is
    /// verified with this CA proves that the server is a member.
    /// - Parameter certificates: DER encodings.
    package func authority(among certificates: [[UInt8]]) -> String? {
        certificates.compactMap { try? Certificate(der: $0) }.first { certificate in
            guard let key = try? certificate.publicKey else { return false }
            return Digest(of: key.der) == pin && certificate.isSigned(by: certificate)
        }?.pem
    }
}
