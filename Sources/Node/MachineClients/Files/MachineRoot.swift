import ClientProxy
import Glibc
import Support

/// The files of this machine, or of a directory that stands for a machine. Paths are as that machine sees them. All
/// methods block.
package struct MachineRoot: Sendable {
    /// Ends the name of a file that is being written. No client reads such a file.
    static let temporarySuffix = ".edgenode-new"
    private static let linkLimit = 40
    private static let nameLimit = 4096

    /// Empty for the machine itself.
    let prefix: String
    /// The size of the largest file that is read, in bytes.
    var fileLimit = 1 << 20
    /// Called with each path before it is used.
    var observer: (@Sendable (String) -> Void)?

    package init(_ directory: String) throws(CommandFailure) {
        guard let real = realpath(directory + "/.", nil) else {
            throw CommandFailure(.noInput, "--root: \(directory): \(ErrorMessage.system(errno))")
        }
        defer { free(real) }
        let path = String(cString: real)
        prefix = path == "/" ? "" : path
    }

    /// Whether this is the running machine, whose programs may be run.
    package var isLive: Bool { prefix.isEmpty }

    /// Returns the path for system calls. Symbolic links are followed, and never lead out of the root.
    package func locate(_ path: String) -> String {
        observer?(path)
        var resolved: [Substring] = []
        var pending = path.split(separator: "/")[...]
        var links = 0
        var target = [CChar](repeating: 0, count: Int(PATH_MAX))
        func joined() -> String { prefix + "/" + resolved.joined(separator: "/") }
        while let name = pending.popFirst() {
            if name == ".." { _ = resolved.popLast() }
            if name == ".." || name == "." { continue }
            resolved.append(name)
            let length = readlink(joined(), &target, target.count)
            guard length > 0 else { continue }
            links += 1
            // No file can be opened or created below this device.
            guard links <= Self.linkLimit else { return "/dev/null/loop" }
            let text = String(decoding: target[..<length].map { UInt8(bitPattern: $0) }, as: UTF8.self)
            resolved.removeLast(text.hasPrefix("/") ? resolved.count : 1)
            pending = (text.split(separator: "/") + pending)[...]
        }
        return joined()
    }

    package func exists(_ path: String) -> Bool { status(of: path) != nil }

    func status(of path: String) -> stat? {
        var status = stat()
        return stat(locate(path), &status) == 0 ? status : nil
    }

    /// Returns a text that changes whenever the file is created or written again, such as a daemon's PID file.
    package func stamp(of path: String) -> String { ProxySettings.Restart.stamp(of: locate(path)) }

    /// Returns nil if the file does not exist.
    package func read(_ path: String) throws(SettingsError) -> [UInt8]? {
        try Self.readRegularFile(locate(path), named: path, limit: fileLimit)
    }

    /// Reads a file that is no link, pipe or device. Returns nil if it does not exist.
    static func readRegularFile(_ location: String, named path: String, limit: Int) throws(SettingsError)
        -> [UInt8]?
    {
        let descriptor = open(location, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY | O_NOFOLLOW)
        if descriptor < 0, errno == ENOENT || errno == ENOTDIR { return nil }
        guard descriptor >= 0 else { throw failure("read", path) }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
            throw SettingsError(path, "is not a regular file")
        }
        var bytes: [UInt8] = []
        var part = [UInt8](repeating: 0, count: 16 << 10)
        while bytes.count <= limit {
            let count = Glibc.read(descriptor, &part, part.count)
            if count == 0 { return bytes }
            guard count > 0 else { throw failure("read", path) }
            bytes += part[..<count]
        }
        throw SettingsError(path, "is larger than \(limit >> 10) KiB")
    }

    /// Returns the sorted names in a directory, or none if it cannot be listed.
    package func names(in directory: String) -> [String] {
        guard let stream = opendir(locate(directory)) else { return [] }
        defer { closedir(stream) }
        var names: [String] = []
        while names.count < Self.nameLimit, let entry = readdir(stream) {
            let offset = MemoryLayout<dirent>.offset(of: \.d_name) ?? 0
            let name = String(cString: (UnsafeRawPointer(entry) + offset).assumingMemoryBound(to: CChar.self))
            if name != ".", name != ".." { names.append(name) }
        }
        return names.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }

    /// Returns the directories above a file that do not exist, the outermost first.
    func missingDirectories(above path: String) -> [String] {
        let parent = Self.directory(of: path)
        return parent == "/" || exists(parent) ? [] : missingDirectories(above: parent) + [parent]
    }

    static func directory(of path: String) -> String {
        "/" + path.split(separator: "/").dropLast().joined(separator: "/")
    }

    static func failure(_ participle: String, _ path: String, _ code: Int32 = errno) -> SettingsError {
        SettingsError(path, "cannot be \(participle): \(ErrorMessage.system(code))")
    }
}
