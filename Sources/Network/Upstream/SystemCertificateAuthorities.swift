import Certificates
import FoundationEssentials
import Glibc
import NIOSSL
import Support

/// The CAs trusted for every upstream: the system's, plus those in SSL_CERT_FILE and SSL_CERT_DIR. The go
/// command, curl and OpenSSL read the same variables and likewise skip unusable entries.
package struct SystemCertificateAuthorities: Sendable {
    /// A TLS client configuration that trusts these CAs.
    package static let tls: TLSConfiguration = {
        var tls = TLSConfiguration.makeClientConfiguration()
        if !named.certificates.isEmpty {
            tls.additionalTrustRoots = [.certificates(named.certificates.map(\.asTrustAnchor))]
        }
        // The script for clients adds a built-in CA to the system's.
        let added =
            (try? FileManager.default.contentsOfDirectory(atPath: "/usr/local/share/ca-certificates")) ?? []
        if added.contains(where: { $0.hasPrefix("edgenode-") }),
            let all = try? NIOSSLCertificate.fromPEMFile(
                access(systemFile, R_OK) == 0 ? systemFile : "/etc/pki/tls/certs/ca-bundle.crt")
        {
            tls.trustRoots = .certificates(all.map(\.asTrustAnchor))
        }
        return tls
    }()

    /// Messages that say which entries were skipped and why.
    package static var problems: [String] { named.problems }

    private static let named = SystemCertificateAuthorities(ProcessInfo.processInfo.environment)
    private static let systemFolder = "/etc/ssl/certs"
    private static let systemFile = systemFolder + "/ca-certificates.crt"

    private var certificates: [NIOSSLCertificate] = []
    private var problems: [String] = []
    /// Used to skip duplicates: a directory has each certificate under its name, under its hash, and often in
    /// a bundle.
    private var seen: Set<[UInt8]> = []

    private init(_ environment: [String: String]) {
        if let file = environment["SSL_CERT_FILE"], !file.isEmpty, file != Self.systemFile {
            do { try add(file) } catch { problems.append("ignoring SSL_CERT_FILE \(file): \(error)") }
        }
        for folder in (environment["SSL_CERT_DIR"] ?? "").split(separator: ":").map(String.init)
        where folder != Self.systemFolder && folder != Self.systemFolder + "/" {
            guard let names = try? FileManager.default.contentsOfDirectory(atPath: folder) else {
                problems.append("ignoring \(folder) in SSL_CERT_DIR: not a readable directory")
                continue
            }
            // The directory may also contain keys and subdirectories.
            for name in names.sorted() { try? add("\(folder)/\(name)") }
        }
    }

    private mutating func add(_ file: String) throws(PEMFileError) {
        for (index, bytes) in try PEMFile.eachCertificate(in: file).enumerated()
        where seen.insert(bytes).inserted {
            do { certificates += try NIOSSLCertificate.fromPEMBytes(bytes) } catch {
                problems.append(
                    "ignoring certificate \(index + 1) in \(file): \(PEMFileError.reason(error))")
            }
        }
    }
}

extension NIOSSLCertificate {
    var asTrustAnchor: NIOSSLCertificate {
        (try? toDERBytes()).flatMap(CertificateAuthority.boringSSLAnchor).flatMap {
            try? NIOSSLCertificate(bytes: $0, format: .der)
        } ?? self
    }
}
