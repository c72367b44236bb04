import AutoTLS
import Certificates
import HTTPFront
import NodeConfig
import NodeEnvironment
import Support
import Upstream

/// Verifies the certificate that the node's listener presents, as far as the node knows what its clients trust.
struct CertificateCheck {
    /// The registry name for which clients connect to an enrolled node.
    var name: HostName?
    private let configuration: NodeConfiguration
    private let origin: UpstreamOrigin
    private let time: Int64?

    /// - Parameter time: seconds since 1970, or nil to ignore the certificate's expiry.
    init(_ configuration: NodeConfiguration, origin: UpstreamOrigin, time: Int64?) {
        self.configuration = configuration
        self.origin = origin
        self.time = time
    }

    /// Returns why clients reject the certificate, with a remedy.
    /// - Throws: if the listener does not answer.
    func failure() async throws -> String? {
        // The clients of a node that was configured by hand may use plain HTTP.
        guard configuration.mode.isEnrolled || !configuration.https.allowsHTTP else { return nil }
        let chain = try await chain(for: nil)
        let renewal =
            configuration.tls == nil ? "run on that node: sudo edgenode tls init" : "renew it on that node"
        if let time, chain.leaf.expiry < time { return "the node's certificate has expired; \(renewal)" }
        // Nothing is known about the CA and the names of the operator's own certificate.
        guard configuration.tls == nil,
            let authority = try await StateFile.onThread({ [configuration] in
                configuration.tlsDirectory.clientAuthority
            })
        else { return nil }
        if let defect = chain.defect(under: authority) {
            return "clients reject the node's certificate (\(defect)); \(renewal)"
        }
        guard configuration.mode.isEnrolled, let name else { return nil }
        let named = try await self.chain(for: name)
        if named.leaf.covers(name), named.defect(under: authority) == nil { return nil }
        return
            "clients reject the node's certificate for \(name); \(renewal), and then run the setup command on the clients again"
    }

    private struct Chain {
        let leaf: Certificate
        let issuers: [Certificate]

        func defect(under authority: Certificate) -> String? {
            do { try leaf.verify(roots: [authority], intermediates: issuers, at: nil) } catch {
                return "\(error)"
            }
            return nil
        }
    }

    private func chain(for name: HostName?) async throws -> Chain {
        let served = try await ServedCertificate(
            of: origin.host, port: origin.port, serverName: name?.description)
        return Chain(
            leaf: try Certificate(der: served.der),
            issuers: try served.issuers.map { try Certificate(der: $0) })
    }
}
