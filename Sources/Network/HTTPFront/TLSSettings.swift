import NIOCore
import NIOSSL
import Support

/// The certificate and key files of the HTTP server.
public struct TLSSettings: Sendable, Equatable {
    /// PEM: the certificate, followed by its intermediates.
    public var certificateFile: String
    /// PEM: the private key, not encrypted.
    public var keyFile: String
    /// PEM: the CAs of the certificates that clients may present.
    public var clientCAFile: String?
    /// PEM: another chain for the same key, for the DNS names that the first lacks. The file need not exist.
    public var additionalCertificateFile: String?

    public init(certificateFile: String, keyFile: String) {
        self.certificateFile = certificateFile
        self.keyFile = keyFile
    }

    /// Reads both files and checks that they can be used together. Blocks.
    ///
    /// - Throws: `TLSSettingsError`, naming the file and the fix.
    public func check() throws(TLSSettingsError) { _ = try context() }

    /// Reads both files and creates the TLS context. Blocks.
    ///
    /// - Throws: `TLSSettingsError`, naming the file and the fix.
    func context(
        _ rejections: CertificateRejections = CertificateRejections()
    ) throws(TLSSettingsError) -> NIOSSLContext {
        let chain = try chain
        let key: NIOSSLPrivateKey
        do { key = try NIOSSLPrivateKey(bytes: PEMFile.privateKey(in: keyFile), format: .pem) } catch {
            throw .key(file: keyFile, cause: PEMFileError.reason(error))
        }
        let clientCAs: [NIOSSLCertificate]?
        do {
            clientCAs = try clientCAFile.map {
                try NIOSSLCertificate.fromPEMBytes(PEMFile.certificates(in: $0))
            }
        } catch {
            throw .certificate(file: clientCAFile ?? "", cause: PEMFileError.reason(error))
        }
        let additional = additionalCertificateFile.flatMap {
            AdditionalCertificate(file: $0, besides: chain[0])
        }
        do {
            return try Self.context(
                chain, key, clientCAs: clientCAs, selector: additional?.selector(rejections))
        } catch {
            // A common mistake is to put the CA certificates before the server's certificate.
            if chain.dropFirst().contains(where: { (try? Self.context([$0], key)) != nil }) {
                throw .order(certificateFile: certificateFile)
            }
            throw .mismatch(certificateFile: certificateFile, keyFile: keyFile, cause: "\(error)")
        }
    }

    static func context(
        _ chain: [NIOSSLCertificate], _ key: NIOSSLPrivateKey, clientCAs: [NIOSSLCertificate]? = nil,
        selector: NIOSSLContextCallback? = nil
    ) throws -> NIOSSLContext {
        var configuration = TLSConfiguration.makeServerConfiguration(
            certificateChain: chain.map { .certificate($0) }, privateKey: .privateKey(key))
        if let clientCAs {
            (configuration.trustRoots, configuration.certificateVerification) = (
                .certificates(clientCAs), .optionalVerification
            )
        }
        configuration.sslContextCallback = selector
        configuration.minimumTLSVersion = .tlsv12
        configuration.applicationProtocols = ["http/1.1"]
        return try NIOSSLContext(configuration: configuration)
    }

    /// The expiry time of the server's certificate in seconds since 1970. Blocks.
    ///
    /// - Throws: `TLSSettingsError`, naming the file and the fix.
    public var expiry: Int {
        get throws(TLSSettingsError) { Int(try chain[0].notValidAfter) }
    }

    /// The server's own certificate.
    var certificate: NIOSSLCertificate {
        get throws(TLSSettingsError) { try chain[0] }
    }

    /// The server's certificate, followed by its intermediates. Never empty.
    private var chain: [NIOSSLCertificate] {
        get throws(TLSSettingsError) {
            let chain: [NIOSSLCertificate]
            do { chain = try NIOSSLCertificate.fromPEMBytes(PEMFile.certificates(in: certificateFile)) } catch
            {
                throw .certificate(file: certificateFile, cause: PEMFileError.reason(error))
            }
            guard !chain.isEmpty else {
                throw .certificate(file: certificateFile, cause: "the file contains no certificate")
            }
            return chain
        }
    }
}

public enum TLSSettingsError: Error, Equatable, CustomStringConvertible {
    case certificate(file: String, cause: String)
    case key(file: String, cause: String)
    case mismatch(certificateFile: String, keyFile: String, cause: String)
    /// The certificate that matches the key is in the file, but is not the first one.
    case order(certificateFile: String)

    public var description: String {
        switch self {
        case .certificate(let file, let cause):
            "cannot read a PEM certificate from \(file): \(cause). Provide a readable file that starts with "
                + "-----BEGIN CERTIFICATE-----, the server's own certificate first."
        case .key(let file, let cause):
            "cannot read a PEM private key from \(file): \(cause). Provide a readable, unencrypted file that "
                + "starts with -----BEGIN PRIVATE KEY-----."
        case .mismatch(let certificateFile, let keyFile, let cause):
            "the certificate in \(certificateFile) and the key in \(keyFile) cannot be used together: \(cause). "
                + "Provide the key that matches the certificate."
        case .order(let file):
            "the server's own certificate is not the first one in \(file): put it before the CA certificates"
        }
    }
}
