import Glibc
import NodeEnvironment

/// Decides which of the pods on a machine runs the node. The kernel releases the locks of a process that ends.
///
/// If the lock files cannot be created, for example on a full disk, every process acquires the lock. The store's own
/// lock then still admits only one of them.
package struct TakeoverLock: Sendable {
    /// The descriptor that holds the lock.
    package let serving: Int32
    private let request: Int32

    /// The files stay open until the process ends.
    /// - Parameter held: the descriptor with which the process held the lock when it restarted.
    package init(_ folder: DataDirectory, held: Int32? = nil) {
        let flags = O_RDONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW
        serving = held ?? open(folder.path + "/serving.lock", flags, 0o600)
        _ = fcntl(serving, F_SETFD, FD_CLOEXEC)
        request = open(folder.path + "/takeover.lock", flags, 0o600)
    }

    /// Whether another process has asked the holder to release the lock.
    package var isRequested: Bool {
        defer { flock(request, LOCK_UN) }
        return !Self.lock(request, LOCK_SH)
    }

    /// Returns whether the lock was acquired. Does not block.
    /// - Parameter isTakeover: asks the holder to release the lock, until a later call succeeds.
    package func acquire(isTakeover: Bool) -> Bool {
        guard isTakeover ? Self.lock(request, LOCK_EX) : !isRequested else { return false }
        guard Self.lock(serving, LOCK_EX) else { return false }
        flock(request, LOCK_UN)
        return true
    }

    package func release() { flock(serving, LOCK_UN) }

    private static func lock(_ descriptor: Int32, _ mode: Int32) -> Bool {
        flock(descriptor, mode | LOCK_NB) == 0 || errno != EWOULDBLOCK
    }
}
