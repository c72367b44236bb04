import Glibc
import Logging
import NodeConfig
import Support

import class FoundationEssentials.FileManager

/// The permissions of files with secrets (Sources/Node/resources.md).
///
/// A node reads such a file unless all users can access it, because Kubernetes grants a group access to every volume.
/// It also removes that access from its own files when it starts. All methods block.
package struct SecretPermissions {
    /// The node's own entries in the data directory, which may be shared with other files.
    private static let directories: Set = [
        "cluster", "next-cluster", "tls", "site", "client", "fleet", "identity", "webhooks",
        "last-good-configuration",
        DiskReserve.directoryName,
    ]
    private static let prefixes = [
        "node.key", "identity.copy", "names.json", "run.json", "push-logins.json",
        "verified-credentials.json", "head-office.json", "completion.json", "store-owner.json",
        "machine-route.json", "cached-sources.json",
        "audit.log", "history", "pins.json", "keep.json", "first-seen", "replaced-identity-", "left-cluster-",
    ]
    /// These can hold millions of files, so only the directories themselves are restricted.
    private static let contentDirectories: Set = ["store", "git", "deltas"]
    /// The largest file of another user that is replaced with a private copy.
    private static let copyLimit = 64 << 20

    private var changed = 0
    /// The files that all users could access.
    private var exposed: [String] = []
    private var failed: [String] = []

    /// Restricts the node's files in a data directory, and logs the result. No node may be running.
    /// - Parameter configured: the secret files that the configuration names. Those in the directory are included.
    package static func restrict(_ folder: DataDirectory, configured: [String], logger: Logger) {
        var result = SecretPermissions()
        for name in entries(of: folder.path) {
            let path = "\(folder.path)/\(name)"
            if directories.contains(name) || prefixes.contains(where: { name.hasPrefix($0) }) {
                result.visit(path, isRecursive: true, isShielded: false)
            } else if contentDirectories.contains(name) {
                result.visit(path, isRecursive: false, isShielded: false)
            }
        }
        for path in configured where path.hasPrefix(folder.path + "/") {
            result.visit(path, isRecursive: false, isShielded: false, mayReplace: false)
        }
        result.log(folder, logger)
    }

    private static func entries(of directory: String) -> [String] {
        ((try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []).sorted()
    }

    /// Does not follow a symbolic link.
    /// - Parameter isShielded: whether a directory above the entry kept other users out.
    private mutating func visit(_ path: String, isRecursive: Bool, isShielded: Bool, mayReplace: Bool = true)
    {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { return }
        let (mode, isFile) = (status.st_mode, status.st_mode & S_IFMT == S_IFREG)
        guard isFile || mode & S_IFMT == S_IFDIR else { return }
        if mode & 0o077 != 0 {
            if FilePermissions.restrict(descriptor, mode: mode)
                || isFile && mayReplace && Self.replaceWithCopy(path)
            {
                changed += 1
                if isFile, !isShielded, FilePermissions.isExposed(mode) { exposed.append(path) }
            } else {
                failed.append(path)
            }
        }
        guard !isFile, isRecursive else { return }
        for name in Self.entries(of: path) {
            visit(
                "\(path)/\(name)", isRecursive: true,
                isShielded: isShielded || !FilePermissions.isExposed(mode))
        }
    }

    /// Only its owner can change a file's mode, but a pod that now runs as another user can replace the file.
    private static func replaceWithCopy(_ path: String) -> Bool {
        guard let file = try? TextFile(path, limit: copyLimit) else { return false }
        return (try? AtomicFile.write(file.bytes, to: path)) != nil
    }

    private func log(_ folder: DataDirectory, _ logger: Logger) {
        if changed > 0 {
            logger.notice(
                "restricted files in \(folder.path) to the node's user", metadata: ["count": "\(changed)"])
        }
        if let first = exposed.first {
            logger.warning(
                "\(first) was accessible to all users; if others may have read the node's keys, replace them",
                metadata: ["count": "\(exposed.count)"])
        }
        if let first = failed.first {
            logger.warning(
                "failed to restrict \(first) to the node's user, because it is read-only or has another owner; its group keeps access",
                metadata: ["count": "\(failed.count)"])
        }
    }
}
