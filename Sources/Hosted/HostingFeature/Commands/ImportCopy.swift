import Glibc
import NodeCommands
import NodeEnvironment
import Support

/// A temporary copy in the data directory of a file or directory that root can read but the running node cannot.
///
/// The process has root's access to files while other users can change both trees, so no link is followed.
enum ImportCopy {
    /// With a fixed name, the next import removes what an interrupted one has left.
    private static let name = "import.tmp"
    private static let readFlags = O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK

    private struct SystemError: Error { var code = errno }

    /// Runs `body` with the path of the copy.
    static func with<Value>(_ path: String, in data: DataDirectory, _ body: (String) async throws -> Value)
        async throws -> Value
    {
        let target = "\(data.path)/\(name)"
        // The rest of a module cache is not imported.
        let source = access(path + "/cache/download", F_OK) == 0 ? path + "/cache/download" : path
        func failure(_ reason: String) -> CommandFailure {
            CommandFailure(
                .cannotCreate,
                "cannot copy \(source) to \(target): \(reason); move it to where the node can read it, such as /srv"
            )
        }
        guard !isPath(data.path, inside: source), !isPath(source, inside: target) else {
            throw failure("one contains the other")
        }
        // A command that cannot keep root's access to files can still read an open file.
        let input = open(source, readFlags)
        guard input >= 0 else { throw failure(ErrorMessage.system(errno)) }
        defer { close(input) }
        try data.enter()
        let directory = open(data.path, O_RDONLY | O_CLOEXEC)
        defer { close(directory) }
        guard flock(directory, LOCK_EX | LOCK_NB) == 0 else {
            throw CommandFailure(
                .unavailable, "another import is using \(target); wait until it has finished")
        }
        remove(name, in: directory)
        defer { remove(name, in: directory) }
        Terminal.printError(
            "note: the node cannot read \(source), so it is copied to \(target) for the import")
        do { try copy(input, to: name, in: directory) } catch let error as SystemError {
            throw failure(ErrorMessage.system(error.code))
        }
        return try await body(target)
    }

    private static func copy(_ input: Int32, to name: String, in parent: Int32) throws {
        var status = stat()
        try check(fstat(input, &status))
        let isDirectory = status.st_mode & S_IFMT == S_IFDIR
        if isDirectory { try check(mkdirat(parent, name, 0o700)) }
        let flags = isDirectory ? readFlags : O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC
        let output = try check(openat(parent, name, flags, 0o600))
        defer { close(output) }
        if isDirectory { return try copyEntries(of: input, to: output) }
        var buffer = [UInt8](repeating: 0, count: 128 << 10)
        while case let count = read(input, &buffer, buffer.count), count != 0 {
            let code = count < 0 ? errno : buffer[..<count].withUnsafeBytes { writeAll($0, to: output) }
            guard code == 0 else { throw SystemError(code: code) }
        }
    }

    private static func copyEntries(of input: Int32, to output: Int32) throws {
        for entry in try entries(of: input) {
            var status = stat()
            try check(fstatat(input, entry, &status, AT_SYMLINK_NOFOLLOW))
            guard [S_IFREG, S_IFDIR].contains(status.st_mode & S_IFMT) else {
                // The import refuses this link to itself, as it would the original link or special file.
                try check(symlinkat(entry, output, entry))
                continue
            }
            let child = try check(openat(input, entry, readFlags))
            defer { close(child) }
            try copy(child, to: entry, in: output)
        }
    }

    /// If something remains, the next copy fails and reports it.
    private static func remove(_ name: String, in parent: Int32) {
        let directory = openat(parent, name, readFlags | O_DIRECTORY)
        if directory >= 0 {
            for entry in (try? entries(of: directory)) ?? [] { remove(entry, in: directory) }
            close(directory)
        }
        unlinkat(parent, name, directory >= 0 ? AT_REMOVEDIR : 0)
    }

    private static func entries(of directory: Int32) throws -> [String] {
        guard let stream = fdopendir(dup(directory)) else { throw SystemError() }
        defer { closedir(stream) }
        var names: [String] = []
        while true {
            errno = 0
            guard let entry = readdir(stream)?.pointer(to: \dirent.d_name) else { break }
            names.append(String(cString: UnsafeRawPointer(entry).assumingMemoryBound(to: CChar.self)))
        }
        guard errno == 0 else { throw SystemError() }
        return names.filter { $0 != "." && $0 != ".." }
    }

    @discardableResult
    private static func check(_ result: Int32) throws -> Int32 {
        guard result >= 0 else { throw SystemError() }
        return result
    }
}
