import Glibc

/// Finds out whether the other threads of this process, such as those of the stores, have work.
///
/// A thread that waits for a processor is runnable, so the answer does not depend on the machine's load.
final class ThreadWatch {
    private static let directory = "/proc/self/task"

    /// The open `stat` file of each other thread.
    private var files: [Int32] = []
    private var buffer = [UInt8](repeating: 0, count: 64)

    deinit { for file in files { close(file) } }

    /// Returns whether all other threads sleep, and none has run during the scan. Call it on the main thread.
    func areOthersAsleep() -> Bool {
        let switches = Self.switchesOfOthers()
        guard files.count == Self.threadCount() - 1 else { return reopen() }
        for file in files {
            let count = pread(file, &buffer, buffer.count, 0)
            // The state follows the thread's name, which is in parentheses.
            guard count > 0, let nameEnd = buffer.lastIndex(of: UInt8(ascii: ")")) else { return reopen() }
            guard buffer[nameEnd + 2] == UInt8(ascii: "S") else { return false }
        }
        return Self.switchesOfOthers() == switches
    }

    /// Lists the threads again. Returns false, because the scan must be repeated.
    private func reopen() -> Bool {
        for file in files { close(file) }
        files = []
        guard let listing = opendir(Self.directory) else { fatalError("cannot list \(Self.directory)") }
        defer { closedir(listing) }
        while let entry = readdir(listing) {
            let name = withUnsafeBytes(of: entry.pointee.d_name) {
                String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
            }
            guard let thread = pid_t(name), thread != getpid() else { continue }
            let file = open("\(Self.directory)/\(thread)/stat", O_RDONLY | O_CLOEXEC)
            if file >= 0 { files.append(file) }
        }
        return false
    }

    private static func threadCount() -> Int {
        var status = stat()
        stat(directory, &status)
        return Int(status.st_nlink) - 2
    }

    /// The number of times that other threads have gone to sleep.
    private static func switchesOfOthers() -> Int {
        let ownThread: Int32 = 1  // RUSAGE_THREAD
        var process = rusage()
        var thread = rusage()
        getrusage(RUSAGE_SELF.rawValue, &process)
        getrusage(ownThread, &thread)
        return process.ru_nvcsw - thread.ru_nvcsw
    }
}
