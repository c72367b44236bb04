import FoundationEssentials
import Glibc
import Gossip
import NodeConfig
import NodeEnvironment
import Support

/// The cluster files in a node's data directory (docs/reference/clusters.md).
package struct ClusterDirectory: Sendable {
    package let path: String
    let data: DataDirectory

    package init(_ folder: DataDirectory) { self.init(folder, name: "cluster") }

    init(_ folder: DataDirectory, name: String) {
        data = folder
        path = "\(folder.path)/\(name)"
    }

    /// The root's private key. It exists on the node that created the cluster, until it is moved to a safe
    /// place, and on every member of a generated cluster.
    package var rootKey: String { path + "/root.key" }
    package var secret: String { path + "/secret" }
    package var membership: String { path + "/membership" }
    /// The persisted gossip state.
    package var state: String { path + "/state" }
    /// The record of present and former members that client nodes depend on.
    package var memberLedger: String { path + "/member-ledger.json" }
    /// The newest revocation list that was created on or copied to this node.
    var revocations: String { path + "/revocations" }

    /// Whether this node has joined a cluster, even if the files are now corrupt. The secret alone is not
    /// enough, because a rejected invitation may have left it behind.
    package var isJoined: Bool {
        access(membership, F_OK) == 0 || access(secret, F_OK) == 0 && access(state, F_OK) == 0
    }

    var generatedMarker: String { path + "/generated" }
    /// Whether Kubernetes pods created the cluster. The node leaves such a cluster for any other.
    package var isGenerated: Bool { access(generatedMarker, F_OK) == 0 }

    /// Removes the files of a generated cluster. The marker is last, so that an interrupted removal is repeated.
    func removeIfGenerated() throws {
        guard isGenerated else { return }
        let paths = try FileManager.default.contentsOfDirectory(atPath: path).map { "\(path)/\($0)" }
        for file in paths.filter({ $0 != generatedMarker }) + [generatedMarker] {
            try FileManager.default.removeItem(atPath: file)
        }
    }

    /// Moves unreadable files aside, so that the node can join again.
    /// - Returns: false if the files are intact and the node is still a member.
    func setAsideDamagedFiles() -> Bool {
        let files = [
            (membership, (try? ClusterMembership.read(membership)) == nil),
            (secret, (try? readSecret()) == nil),
        ]
        for (path, isDamaged) in files where isDamaged && access(path, F_OK) == 0 {
            _ = DamagedFile.setAside(path)
        }
        return files.contains { $0.1 }
    }

    /// Returns instructions for leaving the cluster in order to do `purpose`.
    package func leaving(_ purpose: String) -> String { "To \(purpose), first run: edgenode cluster leave" }

    package func create() throws(CommandFailure) {
        guard mkdir(path, 0o700) == 0 || errno == EEXIST else {
            throw CommandFailure(
                .cannotCreate, "cannot create \(path): \(String(cString: strerror(errno)))")
        }
    }

    /// Returns nil if the gossip state is missing or unreadable.
    func readState() -> [UInt8]? { try? PrivateFile.read(state, limit: 64 << 20) }

    // MARK: the secret

    package func readSecret() throws(CommandFailure) -> ClusterSecret { try Self.readSecret(secret) }

    /// Reads a cluster secret file: 43 base64url characters and a line feed, with mode 0600.
    package static func readSecret(_ path: String) throws(CommandFailure) -> ClusterSecret {
        let bytes = try PrivateFile.read(path, limit: 256)
        // Also accept standard base64, which differs in two characters and is padded.
        let text = TextDecoding.word((try? TextDecoding.decode(bytes)) ?? "").replacing("+", with: "-")
            .replacing("/", with: "_").prefix { $0 != "=" }
        do {
            guard let raw = Base64URL.decode(String(text)), let secret = try ClusterSecret(bytes: raw) else {
                throw CommandFailure(
                    .badData,
                    "\(path) is not a valid cluster secret: expected 32 bytes in base64url (43 characters)"
                )
            }
            return secret
        } catch let failure as CommandFailure {
            throw failure
        } catch {
            throw CommandFailure(.unavailable, "\(error)")
        }
    }

    package func write(_ value: ClusterSecret) throws(CommandFailure) {
        try PrivateFile.write(
            value.withBytes { Array((Base64URL.encode(Array($0)) + "\n").utf8) }, to: secret)
    }

    // MARK: revocations

    /// Returns the newer of the lists in the revocation file and in the gossip state.
    package func readRevocations() throws(CommandFailure) -> RevocationList? {
        let kept = readState().flatMap(GossipCore.keptRevocations)
        guard access(revocations, F_OK) == 0 else { return kept }
        do throws(CommandFailure) {
            let written = try readRevocationFile()
            return kept.map { $0.number > written.number ? $0 : written } ?? written
        } catch {
            guard let kept else { throw error }
            return kept
        }
    }

    private func readRevocationFile() throws(CommandFailure) -> RevocationList {
        var reader = WireReader(try PrivateFile.read(revocations, limit: 1 << 20))
        do { return try RevocationList(from: &reader) } catch {
            throw CommandFailure(
                .badData,
                "\(revocations) is corrupt: \(error); move it away, and the node will fetch the list from its peers"
            )
        }
    }

    package func write(_ list: RevocationList) throws(CommandFailure) {
        if access(revocations, F_OK) == 0, (try? readRevocationFile()) == nil {
            _ = DamagedFile.setAside(revocations)
        }
        try PrivateFile.write(list.encoded, to: revocations)
    }
}

/// Reads and atomically replaces files that contain secrets.
package enum PrivateFile {
    package static func read(_ path: String, limit: Int) throws(CommandFailure) -> [UInt8] {
        // Follow symbolic links, because Kubernetes mounts each secret as one. The checks apply to the
        // target.
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else {
            throw CommandFailure(.noInput, "cannot read \(path): \(String(cString: strerror(errno)))")
        }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
            throw CommandFailure(.noInput, "\(path) is not a regular file")
        }
        try checkOwner(status, path)
        var bytes = [UInt8](repeating: 0, count: min(limit, max(0, Int(status.st_size))) + 1)
        var count = 0
        while count < bytes.count {
            let got = bytes.withUnsafeMutableBytes {
                Glibc.read(descriptor, $0.baseAddress?.advanced(by: count), $0.count - count)
            }
            if got < 0, errno == EINTR { continue }
            guard got >= 0 else {
                throw CommandFailure(.noInput, "cannot read \(path): \(String(cString: strerror(errno)))")
            }
            if got == 0 { break }
            count += got
        }
        guard count <= limit else { throw CommandFailure(.badData, "\(path) is larger than \(limit) bytes") }
        return Array(bytes[..<count])
    }

    /// Checks that the file belongs to this user or to root, and is not accessible to all users.
    private static func checkOwner(_ status: stat, _ path: String) throws(CommandFailure) {
        let user = geteuid()
        guard [user, 0].contains(status.st_uid) || user == 0 else {
            throw CommandFailure(
                .noPermission,
                "\(path) is owned by another user, who could modify it; use chown to make this user its owner"
            )
        }
        guard !FilePermissions.isExposed(status.st_mode) else {
            throw CommandFailure(
                .noPermission, "\(path) is accessible to other users; run: chmod 600 \(path)")
        }
    }

    /// Replaces the file atomically and durably, with mode 0600.
    package static func write(_ bytes: some Collection<UInt8>, to path: String) throws(CommandFailure) {
        do { try AtomicFile.write(bytes, to: path) } catch { throw CommandFailure(.cannotCreate, "\(error)") }
    }
}
