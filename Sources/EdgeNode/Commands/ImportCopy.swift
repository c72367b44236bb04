import Glibc
import NodeEnvironment
import Support

/// A temporary copy in the data directory of a file that root can read but the running node cannot.
enum ImportCopy {
    /// Whether a copy can help: the path is a regular file, and the command was started with sudo.
    static func isPossible(of path: String) -> Bool {
        var status = stat()
        return geteuid() == 0 && stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
    }

    /// Runs `body` with the path of the copy.
    static func with<Value>(_ path: String, in data: DataDirectory, _ body: (String) async throws -> Value)
        async throws -> Value
    {
        // With a fixed name, the next import removes what an interrupted one has left.
        let copy = data.path + "/import.tmp"
        func failure(_ code: Int32) -> CommandFailure {
            CommandFailure(
                .cannotCreate,
                "cannot copy \(path) to \(copy): \(String(cString: strerror(code))); move it to where the node can read it, such as /srv"
            )
        }
        let source = open(path, O_RDONLY | O_CLOEXEC)
        guard source >= 0 else { throw failure(errno) }
        defer { close(source) }
        try data.enter()
        let lock = open(data.path, O_RDONLY | O_CLOEXEC)
        defer { close(lock) }
        guard flock(lock, LOCK_EX | LOCK_NB) == 0 else {
            throw CommandFailure(.unavailable, "another import is using \(copy); wait until it has finished")
        }
        unlink(copy)
        let target = open(copy, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard target >= 0 else { throw failure(errno) }
        defer {
            close(target)
            unlink(copy)
        }
        Terminal.printError("note: the node cannot read \(path), so it is copied to \(copy) for the import")
        var buffer = [UInt8](repeating: 0, count: 1 << 20)
        while case let count = read(source, &buffer, buffer.count), count != 0 {
            let code = count < 0 ? errno : buffer[..<count].withUnsafeBytes { writeAll($0, to: target) }
            guard code == 0 else { throw failure(code) }
        }
        return try await body(copy)
    }
}
