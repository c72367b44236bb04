import NIOSSL

/// A client's certificate that the server has verified.
package final class ClientCertificate: Sendable {
    /// The URIs, such as a SPIFFE ID, and then the DNS names and e-mail addresses.
    package let names: [String]

    init(_ certificate: NIOSSLCertificate) {
        let all = certificate._subjectAlternativeNames()
        names = [.uri, .dnsName, .email].flatMap { type in
            all.filter { $0.nameType == type }.prefix(64).map { String(decoding: $0.contents, as: UTF8.self) }
        }
    }
}
