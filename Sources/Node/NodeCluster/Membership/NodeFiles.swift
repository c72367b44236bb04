import FoundationEssentials
import Glibc
import NodeEnvironment
import Support

/// The files of a data directory that a backup contains: the node's identity and the credentials of queued pushes.
/// They are named by their paths relative to the data directory. `RolloutBackup` adds those of a head office.
package struct NodeFiles {
    package static let key = "node.key"
    package static let membership = "cluster/membership"
    private static let enrollment = "site/enrollment.json"
    private static let logins = "push-logins.json"
    /// The key is last, so that an interrupted restore leaves a directory without an identity.
    private static let identity = [
        "cluster/root.key", "cluster/secret", membership, "cluster/state", "cluster/revocations",
        "cluster/rotations", "cluster/generated",
        "identity/revocations", "tls/ca.key", "tls/ca.crt", "tls/ca.names", "tls/trusted.crt", "tls/node.key",
        "tls/node.crt", "tls/ca.earlier.crt", "tls/grants.json", "site/login.token", "site/head-office.crt",
        "site/cluster.secret",
        enrollment, key,
    ]

    package let folder: DataDirectory

    package init(folder: DataDirectory) {
        self.folder = folder
    }

    /// Returns the files that exist or have a copy.
    package func readAll() throws -> [String: [UInt8]] {
        var files: [String: [UInt8]] = [:]
        for name in Self.identity + [Self.logins] { files[name] = try readOrRecover(name) }
        return files
    }

    /// Returns nil if the file does not exist, even if it has a copy.
    package func read(_ name: String) throws -> [UInt8]? { exists(name) ? try readOrRecover(name) : nil }

    /// Returns the content that the node would use, which is that of the copy if the key or the enrollment is damaged.
    package func readOrRecover(_ name: String) throws -> [UInt8]? {
        if name == Self.key, let bytes = IdentityFiles(folder).keyBytes { return bytes }
        if name == Self.enrollment, let bytes = IdentityFiles(folder).enrollmentBytes { return bytes }
        return exists(name) ? try PrivateFile.read("\(folder.path)/\(name)", limit: 64 << 20) : nil
    }

    private func exists(_ name: String) -> Bool {
        access("\(folder.path)/\(name)", F_OK) == 0 || errno != ENOENT
    }

    /// Makes the directory that of the node in `files`. No node may be running.
    /// - Returns: the directory to which the previous identity was moved, if there was one.
    package func installIdentity(from files: [String: [UInt8]]) throws -> String? {
        let previous = [IdentityRecord.fileName, Self.key, "cluster", "tls", "site"].filter {
            access("\(folder.path)/\($0)", F_OK) == 0
        }
        var aside: String?
        if !previous.isEmpty {
            let path = "\(folder.path)/replaced-identity-\(Int(Date.now.timeIntervalSince1970))"
            guard mkdir(path, 0o700) == 0,
                previous.allSatisfy({ rename("\(folder.path)/\($0)", "\(path)/\($0)") == 0 })
            else {
                throw CommandFailure(
                    .cannotCreate,
                    "cannot move the previous identity to \(path): \(ErrorMessage.system(errno))")
            }
            aside = path
        }
        for name in Self.identity {
            guard let bytes = files[name] else { continue }
            if let slash = name.firstIndex(of: "/") { mkdir("\(folder.path)/\(name[..<slash])", 0o700) }
            try PrivateFile.write(bytes, to: "\(folder.path)/\(name)")
        }
        IdentityFiles(folder).repair()
        return aside
    }

    /// Adds the credentials in `files` to those of the directory. No node may be running.
    package func addLogins(from files: [String: [UInt8]]) throws {
        guard let saved = files[Self.logins] else { return }
        var logins: [String: [String: String]] = [:]
        for bytes in [saved, try read(Self.logins)].compactMap(\.self) {
            guard let found = try? JSONDecoder().decode([String: [String: String]].self, from: Data(bytes))
            else {
                throw CommandFailure(
                    .badData, "cannot parse \(folder.pushCredentials) or its copy in the backup")
            }
            logins.merge(found) { $1 }
        }
        try PrivateFile.write(try JSONEncoder().encode(logins), to: folder.pushCredentials)
    }
}
