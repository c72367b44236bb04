/// A client's certificate that the server has verified.
package final class ClientCertificate: Sendable {
    /// The URIs, such as a SPIFFE ID, and then the DNS names and e-mail addresses.
    package let names: [String]

    init(names: [String]) { self.names = names }
}
