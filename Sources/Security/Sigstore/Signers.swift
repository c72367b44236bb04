import Certificates
import Support

/// The identity in a keyless signature's certificate.
package struct SignerIdentity: Hashable, Sendable {
    package let issuer: String
    /// A pattern in which `*` matches any text.
    package let identity: String
    /// A pattern for the URL of the repository whose CI job has signed.
    package let sourceRepository: String?

    package init(issuer: String, identity: String, sourceRepository: String? = nil) {
        (self.issuer, self.identity, self.sourceRepository) = (issuer, identity, sourceRepository)
    }

    /// A reusable workflow has the same identity whoever calls it. By default, its caller must therefore have the same
    /// owner, or match the identity's pattern too.
    fileprivate func allows(source: String?, toSignAs name: String) -> Bool {
        if let sourceRepository { return source.map { TextPattern(sourceRepository).matches($0) } ?? false }
        guard let source else { return true }
        // The scheme, the host and the owner.
        let (caller, workflow) = (
            source.lowercased().split(separator: "/"), name.lowercased().split(separator: "/")
        )
        if caller.prefix(2) != workflow.prefix(2) { return true }
        return caller.prefix(3) == workflow.prefix(3) || TextPattern(identity).matches(source + "/")
    }
}

/// Those whose signatures count. Verification uses neither a network nor the clock.
package struct Signers: Sendable {
    private let keys: [PublicKey]
    private let identities: [SignerIdentity]
    private let root: TrustedRoot?

    package init(keys: [PublicKey], identities: [SignerIdentity], root: TrustedRoot?) {
        (self.keys, self.identities, self.root) = (keys, identities, root)
    }

    /// A signature by a key needs no log entry.
    package func verify(_ signature: Signature) throws {
        if keys.contains(where: signature.isMade) { return }
        guard let root, let certificate = signature.certificate else {
            throw SignatureError("no trusted key has made it")
        }
        guard signature.isMade(with: try certificate.publicKey) else {
            throw SignatureError("it does not match its certificate")
        }
        let (issuer, names) = (certificate.identityIssuer ?? "", certificate.identities)
        let matches = identities.filter { $0.issuer == issuer }.flatMap { signer in
            names.filter(TextPattern(signer.identity).matches).map { (signer: signer, name: $0) }
        }
        guard !matches.isEmpty else {
            throw SignatureError(
                "its identity \(QuotedText(String((names.first ?? "").prefix(300)))) of \(QuotedText(String(issuer.prefix(200)))) is not trusted"
            )
        }
        let source = certificate.sourceRepository
        guard matches.contains(where: { $0.signer.allows(source: source, toSignAs: $0.name) }) else {
            throw SignatureError(
                source.map {
                    "its source repository \(QuotedText(String($0.prefix(300)))) is not trusted; see source_repository"
                }
                    ?? "its certificate names no source repository, which source_repository requires")
        }
        let entries = try signature.entries.map { try $0.verify(signature, by: certificate, root: root) }
        guard !entries.isEmpty else { throw SignatureError("it is not in a transparency log") }
        let stamped = signature.timestamps.flatMap { response in
            root.timestampAuthorities.compactMap { authority in
                SignedTimestamp.time(in: response, of: signature.bytes, chain: authority.chain).flatMap {
                    authority.period.contains($0) ? $0 : nil
                }
            }
        }
        let times = entries.compactMap(\.time) + stamped
        guard let first = times.first else {
            throw SignatureError("it has no time that a trusted log or authority has signed")
        }
        guard entries.allSatisfy({ $0.log.period.contains($0.time ?? first) }) else {
            throw SignatureError("its log was not trusted at that time")
        }
        let authority = root.authorities.first { authority in
            times.allSatisfy { time in
                authority.period.contains(time)
                    && (try? certificate.verify(
                        roots: authority.chain.suffix(1), intermediates: authority.chain, at: time)) != nil
            }
        }
        guard let authority, certificate.allowsCodeSigning else {
            throw SignatureError(
                "its certificate was not valid for signing at that time, or is not from an authority in the trusted root"
            )
        }
        guard certificate.isLogged(in: root.certificateLogs, issuers: authority.chain) else {
            throw SignatureError("its certificate is not in a trusted certificate transparency log")
        }
    }
}
