import Certificates
import Support

/// The files with which another head office node issues certificates of the same CA. It contains the CA's key.
package struct SharedAuthority: Codable, Sendable {
    let key: String
    let certificate: String
    let earlier: String
    let names: String
    let grants: NameGrants
}

extension TLSDirectory {
    /// The CA's name constraints, sorted. Empty unless this node is an issuer.
    package var permittedNames: [String] { Issuer.names(in: self).constraints.map(\.description).sorted() }

    /// Returns nil unless this node has the CA's key.
    package func sharedAuthority() throws -> SharedAuthority? {
        guard isIssuer else { return nil }
        return SharedAuthority(
            key: try TextFile(authorityKeyFile).text, certificate: try TextFile(authorityFile).text,
            earlier: earlierAuthorities, names: try TextFile(namesFile).text, grants: try readGrants())
    }

    /// Makes this node an issuer, unless it is one of the same CA already.
    package func install(_ shared: SharedAuthority) throws {
        let key = try PrivateKey(pem: shared.key)
        if let authority, try authority.publicKey.der != key.publicKey.der {
            throw CommandFailure(.cannotCreate, "this node has another CA; to replace it, remove \(path)")
        }
        guard !isIssuer else { return }
        try write(shared.certificate, to: authorityFile)
        if !shared.earlier.isEmpty { try write(shared.earlier, to: earlierFile) }
        try write(shared.names, to: namesFile)
        try changeGrants { $0 = shared.grants }
        // The key is last, because it marks the directory as that of an issuer.
        try write(shared.key, to: authorityKeyFile)
    }
}
