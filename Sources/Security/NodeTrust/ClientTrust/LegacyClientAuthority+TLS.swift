import Certificates
import Support

extension LegacyClientAuthority {
    private var authorityKey: PrivateKey {
        get throws(CryptoError) {
            try PrivateKey(seed: secret.keyedHash("edgenode client CA v1", [], count: 32))
        }
    }

    /// Each member's copy of the CA verifies the certificates of all members.
    package func makeServerIdentity() throws -> ServerIdentity {
        try ServerIdentity(for: tag, authorityKey: try authorityKey)
    }

    package func tokenPart(for grant: ClientGrant) throws -> ClientToken.Legacy {
        ClientToken.Legacy(tag: tag, pin: Digest(of: try authorityKey.publicKey.der), grant: seal(grant))
    }
}
