import Certificates
import Glibc
import HTTPFront
import Support

/// The files of the built-in CA and of the node's certificate, in `tls/` of the data directory (docs/access.md).
/// All methods block.
package struct TLSDirectory: Sendable {
    package let path: String
    /// The directory of the CAs that the node trusts. A site's CA is outside it, because it can certify the head
    /// office's name.
    private let trustPath: String

    /// - Parameter isEnrolled: whether the node has joined a site, whose CA is in `site/tls/`.
    package init(dataDirectory: String, isEnrolled: Bool = false) {
        trustPath = dataDirectory + "/tls"
        path = isEnrolled ? dataDirectory + "/site/tls" : trustPath
    }

    package var authorityFile: String { path + "/ca.crt" }
    /// The site's CA whose key is at the head office. While this file exists, the CA in `authorityFile` is unused.
    package var rootFile: String { path + "/root.crt" }
    /// The CAs of parents.
    package var trustedFile: String { trustPath + "/trusted.crt" }
    /// The node's certificate, followed by the CA's, and its key. The key never changes, so clients can pin it.
    package var settings: TLSSettings {
        TLSSettings(certificateFile: path + "/node.crt", keyFile: path + "/node.key")
    }
    var authorityKeyFile: String { path + "/ca.key" }
    var earlierFile: String { path + "/ca.earlier.crt" }
    /// One `permit NAME` or `shared NAME` per line.
    var namesFile: String { path + "/ca.names" }

    package var isIssuer: Bool { access(authorityKeyFile, F_OK) == 0 && !hasRoot }
    package var hasRoot: Bool { access(rootFile, F_OK) == 0 }
    package var hasCertificate: Bool { access(settings.certificateFile, F_OK) == 0 }
    /// The files with CAs that the node trusts for its upstreams.
    package var authorityFiles: [String] {
        [trustPath + "/ca.crt", trustedFile].filter { access($0, R_OK) == 0 }
    }

    package var certificate: Certificate? { certificates(in: settings.certificateFile).first }
    /// The CA that the node's clients trust.
    package var authority: Certificate? { certificates(in: hasRoot ? rootFile : authorityFile).first }

    /// The CA's certificates from before it was reissued, as PEM. Tokens from that time have their fingerprints.
    package var earlierAuthorities: String { certificates(in: earlierFile).map(\.pem).joined() }

    func certificates(in file: String) -> [Certificate] {
        Certificate.all(pem: (try? TextFile(file).text) ?? "")
    }

    /// Creates the key if the file does not exist.
    func key(in file: String) throws -> PrivateKey {
        guard access(file, F_OK) != 0 else {
            do { return try PrivateKey(pem: try TextFile(file).text) } catch {
                throw CommandFailure(
                    .badData, "\(file): \(error); restore it from a backup, or remove \(path)")
            }
        }
        let key = try PrivateKey()
        try write(key.pem, to: file)
        return key
    }

    func write(_ text: String, to file: String) throws {
        guard text != (try? TextFile(file).text) else { return }
        // A corrupt inode can look like a directory, which no rename replaces.
        rmdir(file)
        try StateFile(file).write(text.utf8)
    }

    /// Runs `body` under a lock on the directory, which also excludes other processes.
    func locked<Value>(_ body: () throws -> Value) throws -> Value {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        defer { if descriptor >= 0 { close(descriptor) } }
        guard descriptor >= 0, flock(descriptor, LOCK_EX) == 0 else {
            throw CommandFailure(.cannotCreate, "cannot lock \(path): \(ErrorMessage.system(errno))")
        }
        return try body()
    }

    /// Saves the CA's certificate, and `next` unless the node has one from that CA which it does not supersede.
    /// - Returns: whether `next` was saved.
    @discardableResult
    func install(_ next: Certificate, from authority: Certificate) throws -> Bool {
        try write(authority.pem, to: authorityFile)
        var served = next
        if let current = certificate, current.isSigned(by: authority), try !next.supersedes(current) {
            served = current
        }
        try write(served.pem + authority.pem, to: settings.certificateFile)
        return served === next
    }

    /// Adds a CA to those that the node trusts for its upstreams.
    package func trust(_ authority: Certificate) throws {
        let others = certificates(in: trustedFile).filter { $0.der != authority.der }
        try write((others + [authority]).map(\.pem).joined(), to: trustedFile)
    }
}
