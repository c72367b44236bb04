import Glibc

/// The file from which this process was started, which an upgrade replaces.
package struct ProgramFile {
    private static let running = "/proc/self/exe"
    private let path: String

    package init?() {
        guard let resolved = realpath(Self.running, nil) else { return nil }
        defer { free(resolved) }
        path = String(cString: resolved)
    }

    package var isReplaced: Bool {
        var (old, new) = (stat(), stat())
        return stat(Self.running, &old) == 0 && stat(path, &new) == 0 && old.st_ino != new.st_ino
    }

    /// Starts the file in place of this process, with the same arguments. Returns only if that fails.
    package func execute() {
        // The new program would inherit this thread's blocked signals.
        var (none, blocked) = (sigset_t(), sigset_t())
        sigemptyset(&none)
        pthread_sigmask(SIG_SETMASK, &none, &blocked)
        execv(path, CommandLine.unsafeArgv)
        pthread_sigmask(SIG_SETMASK, &blocked, nil)
    }
}
