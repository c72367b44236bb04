import ChunkStore
import Glibc
import NodeConfig
import Support

/// The directory that contains all of a node's persistent state, and the paths within it.
package struct DataDirectory: Sendable {
    /// Reads and writes the small files of a running node, such as `history` and `names`.
    package static let threads = Result { try BlockingPool(name: "data-files", threads: 1) }

    package let path: String

    package init(_ path: String) { self.path = path }

    package var store: String { path + "/store" }
    /// The empty file that marks a store which a release after 0.6.0 has created.
    package var sharedDiskMarker: String { path + "/store-shares-disk" }
    /// The identity to which the store's private content belongs.
    package var storeOwner: String { path + "/store-owner.json" }
    package var key: String { path + "/node.key" }
    /// Clones of git repositories, which can be fetched again.
    package var repositories: String { path + "/git" }
    /// Layer deltas, which can be computed or fetched again.
    package var deltas: String { path + "/deltas" }
    /// The times and results of scheduled warming runs.
    package var warmings: String { path + "/warm.json" }
    /// The signed lists of rollouts, the active revisions, and the reports of sites.
    package var fleet: String { path + "/fleet" }
    /// The owners of the pins that the node creates itself.
    package var managedPins: String { path + "/pins.json" }
    /// The hashes of the client credentials that registries have accepted.
    package var credentialHashes: String { path + "/verified-credentials.json" }
    /// When the images of `[keep]` were last in use.
    package var keptImages: String { path + "/keep.json" }
    /// The pulled images that wait for completion.
    package var pendingCompletions: String { path + "/completion.json" }
    /// The keys of OIDC providers, and revoked logins.
    package var identity: String { path + "/identity" }
    /// When versions and tags were first seen, for `minimum_age`.
    package var firstSeen: String { path + "/first-seen" }
    /// The traffic history of the last 30 days.
    package var history: String { path + "/history" }
    /// The module zips that the store has lost, and the manifests that tags have pointed at.
    package var nameHistory: String { path + "/name-history" }
    /// The names learned from parents and peers.
    package var names: String { path + "/names.json" }
    /// The credentials for pushes that are queued for their upstream registry.
    package var pushCredentials: String { path + "/push-logins.json" }
    /// The events that await delivery to webhooks.
    package var webhooks: String { path + "/webhooks" }
    /// The most recent lines of the log.
    package var recentLog: String { path + "/recent.log" }
    /// The file that tells commands how to reach the running node.
    package var runFile: String { path + "/run.json" }
    /// The empty file with which a command asks the running node to restart. The node deletes it.
    package var restartRequest: String { path + "/restart-request" }

    /// Whether the store leaves more of the disk free by default, which one of release 0.6.0 or earlier does not. Blocks.
    package var storeSharesDisk: Bool { access(sharedDiskMarker, F_OK) == 0 }

    /// Marks the store as new unless it exists. Call it before the store is opened. Blocks.
    package func markNewStore() throws(AtomicFile.Failure) {
        guard access(store, F_OK) != 0, errno == ENOENT else { return }
        try StateFile(sharedDiskMarker).write([])
    }

    /// Returns the path of the audit file, or nil if none is configured.
    package func auditFile(_ settings: AuditSettings) -> String? {
        settings.file.map { $0.hasPrefix("/") ? $0 : path + "/" + $0 }
    }

    /// Creates the directory and any missing parents, accessible only to the owner.
    /// - Throws: `CommandFailure` naming the directory and the reason.
    package func create() throws(CommandFailure) {
        try Self.make(path, called: "the data directory", key: "node.data_dir")
        guard access(path, R_OK | W_OK | X_OK) != 0 else { return }
        let error = errno
        // A node still serves its cached content from a disk that has become read-only.
        if error == EROFS, access(path, R_OK | X_OK) == 0,
            access(key, R_OK) == 0 || IdentityRecord.read(in: path)?.key != nil
        {
            return
        }
        throw CommandFailure(
            .noPermission,
            "the data directory \(path) is not writable by this user: \(FilePermissions.reason(error, writing: path))"
                + (error == EACCES ? "; run this with sudo, or check its owner" : ""))
    }

    /// Whether the file system is read-only. After an error, ext4 reports this to open(2) but not to
    /// access(2).
    package var isReadOnly: Bool {
        if access(path, W_OK) != 0 { return errno == EROFS }
        let descriptor = open(key, O_WRONLY | O_CLOEXEC | O_NOFOLLOW)
        guard descriptor >= 0 else { return errno == EROFS }
        close(descriptor)
        return false
    }

    /// Returns whether a write failed because of a possibly temporary disk fault, rather than a problem that
    /// can be fixed in the configuration.
    package func isDiskAtFault(_ error: Int32) -> Bool {
        switch error {
        case ENOSPC, EDQUOT, EIO: true
        // systemd's sandbox returns the same error for writes outside the service's directories.
        case EROFS: isReadOnly
        default: false
        }
    }

    /// Whether a process has the store open. This detects a node even if its run file is missing.
    package var isInUse: Bool {
        let descriptor = open(store + "/lock", O_RDONLY | O_CLOEXEC | O_NOFOLLOW)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        return flock(descriptor, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK
    }

    /// Waits until no process has the store open. A killed node keeps its files and ports until its last
    /// thread exits, which takes seconds on a busy disk.
    /// - Returns: whether the store was released.
    package func isReleased(within timeout: Duration) async -> Bool {
        guard isInUse else { return true }
        let end = ContinuousClock.now + timeout
        var isFree = false
        await PeriodicTask.run {
            // One more delay follows the release, because the ports are closed right after the files.
            if isFree { return nil }
            isFree = !isInUse
            return isFree || .now < end ? .milliseconds(100) : nil
        }
        return isFree
    }

    private static func make(_ path: String, called name: String, key: String) throws(CommandFailure) {
        var made = ""
        for part in path.split(separator: "/") {
            made += "/" + part
            if mkdir(made, 0o700) != 0, errno != EEXIST {
                throw CommandFailure(
                    .cannotCreate,
                    "cannot create \(name) \(path): \(made): \(FilePermissions.reason(errno, writing: path));"
                        + " set \(key) to a directory that this user can write to")
            }
        }
    }

    /// Creates the audit file's directory, as `create` does for the data directory.
    /// - Throws: `CommandFailure` naming the directory and the reason.
    package func createAuditFolder(_ settings: AuditSettings) throws(CommandFailure) {
        guard let file = auditFile(settings), let end = file.lastIndex(of: "/") else { return }
        try Self.make(String(file[..<end]), called: "the audit log directory", key: "audit.file")
    }

    /// The error for a node that is using this directory but that commands cannot reach.
    package var unreachableNode: CommandFailure {
        CommandFailure(
            .unavailable,
            "a node or another command is using \(path), but cannot be reached through \(runFile); if the disk is full or"
                + " read-only, the node writes that file once the disk is writable again (see edgenode doctor)"
        )
    }

    /// Calls `create` for a process that works in the directory: the node, or a command that opens the store
    /// itself.
    ///
    /// Root continues as the user whose node uses the directory, because that node could not read files that
    /// root creates. Read the caller's files first, or see `ProcessUser`.
    /// - Parameter permanently: whether the process gives up root for good, as a node does.
    package func enter(permanently: Bool = false) throws(CommandFailure) {
        try becomeOwner(permanently: permanently)
        try create()
    }

    /// Like `enter`, but creates nothing. Checks use it to see files as the node does.
    package func becomeOwner(permanently: Bool = false) throws(CommandFailure) {
        if geteuid() == 0, let owner,
            !ProcessUser.become(owner.user, group: owner.group, permanently: permanently)
        {
            throw CommandFailure(.noPermission, "cannot become the owner of \(path); run this as that user")
        }
    }

    /// The non-root user whose node uses this directory: the owner of the key, or of the directory if there
    /// is no key yet. A directory whose UID has no user is a container volume, which a node running as root
    /// may use.
    private var owner: (user: uid_t, group: gid_t)? {
        var status = stat()
        // The node's user must not choose the owner by replacing the key with a symbolic link.
        let isKnown = lstat(key, &status) == 0 && (status.st_uid != 0 || stat(key, &status) == 0)
        guard isKnown || stat(path, &status) == 0, status.st_uid != 0 else { return nil }
        return isKnown || getpwuid(status.st_uid) != nil ? (status.st_uid, status.st_gid) : nil
    }
}

extension CommandFailure {
    /// Wraps an error in opening a store. The exit status distinguishes errors that may clear by themselves
    /// from those that an operator must fix.
    package init(opening folder: DataDirectory, _ error: any Error) {
        let status: Status =
            switch error as? StoreError {
            case .newerFormat, .notAStore: .unusableStore
            case .badConfiguration: .configuration
            default: .unavailable
            }
        self.init(status, "cannot open the store in \(folder.store): \(error)")
    }
}
