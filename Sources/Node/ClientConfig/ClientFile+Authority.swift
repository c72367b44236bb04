import Certificates
import Support

// A client identifies a CA by its key, which stays the same when the certificate is reissued for other names.

extension ClientFile {
    /// Returns the file to which the clients' settings refer. It is below /etc, because /usr may be read-only.
    init?(authority pem: String) {
        guard let certificate = Certificate.all(pem: pem).first, let key = try? certificate.publicKey.der
        else { return nil }
        self.init(
            path: "/etc/edgenode-ca/edgenode-\("\(Digest(of: key))".suffix(12)).crt", text: certificate.pem)
    }

    /// The CA's key in base64 at each of the three offsets, so that a shell can find it in a PEM file.
    var keyMarks: [String] {
        guard let key = try? Certificate.all(pem: text).first?.publicKey.der else { return [] }
        return (0..<3).map { offset in Base64.encode(key.dropFirst(offset).dropLast((key.count - offset) % 3))
        }
    }
}
