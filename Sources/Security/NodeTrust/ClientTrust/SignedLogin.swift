import Gossip
import Support

/// A `ClientLogin` that the admitting member has signed. No other member signs it again, so that it ends with that
/// member's signatures however long it has been in use.
package struct SignedLogin: Sendable, Equatable {
    package static let prefix = ClientLogin.prefix + "v2_"
    private static let purpose = "login"
    private static let textLimit = 512

    package let login: ClientLogin
    /// The signer of the token with which the node has joined.
    package let tokenIssuer: NodeID
    package let signer: NodeID
    /// The bearer token.
    package let text: String

    package init(_ login: ClientLogin, tokenIssuer: NodeID, by signer: ClientSigner) {
        self.login = login
        self.tokenIssuer = tokenIssuer
        self.signer = signer.key.id
        let body = login.encoded + tokenIssuer.bytes + signer.key.id.bytes
        text = Self.prefix + Base64URL.encode(signer.sign(body, as: Self.purpose))
    }

    /// Returns nil unless the signer has signed the login for this tag. The signer may be anyone.
    package init?(parsing text: String, for tag: ClientTag) {
        guard text.utf8.count <= Self.textLimit, text.hasPrefix(Self.prefix),
            let bytes = Base64URL.decode(String(text.dropFirst(Self.prefix.count)))
        else { return nil }
        var reader = WireReader(SignedEnvelope(bytes).body)
        do {
            login = try ClientLogin(from: &reader)
            tokenIssuer = try NodeID(from: &reader)
            signer = try NodeID(from: &reader)
        } catch { return nil }
        guard tag.isSigned(bytes, as: Self.purpose, by: signer) else { return nil }
        self.text = text
    }
}
