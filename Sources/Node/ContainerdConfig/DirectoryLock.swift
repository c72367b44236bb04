import Glibc

/// An advisory lock on a directory. During an update, a machine briefly has two sidecars, whose mirrors may differ.
package final class DirectoryLock {
    private let path: String
    private var descriptor: Int32 = -1

    package init(_ path: String) { self.path = path }

    deinit { if descriptor >= 0 { close(descriptor) } }

    /// Takes or keeps the lock, also if the directory was replaced.
    /// - Returns: false only if another process holds it.
    package func acquire() -> Bool {
        var held = stat()
        var current = stat()
        if fstat(descriptor, &held) != 0 || stat(path, &current) != 0 || held.st_ino != current.st_ino
            || held.st_dev != current.st_dev
        {
            if descriptor >= 0 { close(descriptor) }
            descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        }
        return flock(descriptor, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK
    }
}
