import NIOSSL
import Support

/// Additional trusted CAs and an optional client certificate for an upstream. Values created from the same
/// file paths and texts are equal.
public struct UpstreamTLS: Sendable, Hashable {
    private let files: [String?]
    private let authorities: [NIOSSLCertificate]
    private let chain: [NIOSSLCertificate]
    private let key: NIOSSLPrivateKey?

    /// Reads the files. This blocks, so call it during startup.
    /// - Parameters:
    ///   - caFiles: PEM files with CAs that are trusted in addition to the system's.
    ///   - authorities: More of these CAs, as PEM. Text that does not parse adds none.
    ///   - clientCertificateFile: A PEM file with the node's certificate, followed by its chain.
    ///   - clientKeyFile: A PEM file with the private key, or nil if the key is in the certificate file.
    /// - Throws: `UpstreamClientError` naming the file that cannot be used.
    public init(
        caFiles: [String], authorities pem: String = "", clientCertificateFile: String? = nil,
        clientKeyFile: String? = nil
    ) throws(UpstreamClientError) {
        files = [clientCertificateFile, clientKeyFile, pem] + caFiles
        var authorities = pem.isEmpty ? [] : (try? NIOSSLCertificate.fromPEMBytes(Array(pem.utf8))) ?? []
        for file in caFiles { authorities += try Self.certificates(in: file) }
        self.authorities = authorities.map(\.asTrustAnchor)
        guard let clientCertificateFile else {
            (chain, key) = ([], nil)
            return
        }
        chain = try Self.certificates(in: clientCertificateFile)
        let keyFile = clientKeyFile ?? clientCertificateFile
        do { key = try NIOSSLPrivateKey(bytes: PEMFile.privateKey(in: keyFile), format: .pem) } catch {
            throw .clientKey(file: keyFile, reason: PEMFileError.reason(error))
        }
    }

    private static func certificates(in file: String) throws(UpstreamClientError) -> [NIOSSLCertificate] {
        let certificates: [NIOSSLCertificate]
        do { certificates = try NIOSSLCertificate.fromPEMBytes(PEMFile.certificates(in: file)) } catch {
            throw .certificateAuthority(file: file, reason: PEMFileError.reason(error))
        }
        guard !certificates.isEmpty else { throw .noCertificate(file) }
        return certificates
    }

    func extending(_ base: TLSConfiguration, showsCertificate: Bool) -> TLSConfiguration {
        var tls = base
        if !authorities.isEmpty { tls.additionalTrustRoots.append(.certificates(authorities)) }
        if showsCertificate, let key {
            tls.certificateChain = chain.map { .certificate($0) }
            tls.privateKey = .privateKey(key)
        }
        return tls
    }

    public static func == (a: UpstreamTLS, b: UpstreamTLS) -> Bool { a.files == b.files }
    public func hash(into hasher: inout Hasher) { hasher.combine(files) }
}

/// An error in setting up the upstream client.
public enum UpstreamClientError: Error, CustomStringConvertible {
    case certificateAuthority(file: String, reason: String)
    case noCertificate(String)
    case clientKey(file: String, reason: String)
    /// The relay to a TLS proxy could not be started.
    case relay(reason: String)

    public var description: String {
        switch self {
        case .certificateAuthority(let file, let reason):
            "the certificates in \(file) cannot be used: \(reason)"
        case .noCertificate(let file): "\(file) contains no PEM certificate"
        case .clientKey(let file, let reason): "the key in \(file) cannot be used: \(reason)"
        case .relay(let reason): "failed to set up TLS to the proxy: \(reason)"
        }
    }
}
