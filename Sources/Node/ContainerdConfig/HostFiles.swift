import FoundationEssentials
import Glibc
import NodeConfig
import Support

/// Reads and replaces files that belong to the machine's administrator. All methods block.
enum HostFiles {
    /// Returns nil if the file does not exist. A dangling link is an error, because its target may exist on the host.
    static func read(_ path: String) throws -> [UInt8]? {
        var status = stat()
        if lstat(path, &status) != 0, errno == ENOENT { return nil }
        do { return try TextFile(path, limit: 1 << 20, timeout: .zero).bytes } catch {
            throw CommandFailure(.noInput, "the file \(error.reason)")
        }
    }

    /// Replaces a file, or the target of a link, atomically. The owner is preserved, and by default the mode.
    static func write(_ bytes: [UInt8], to path: String, mode: mode_t? = nil) throws {
        var status = stat()
        let exists = stat(path, &status) == 0
        let file = try AtomicFile(resolved(path), temporarySuffix: ".edgenode-new")
        let code = bytes.withUnsafeBytes { writeAll($0, to: file.descriptor) }
        guard code == 0, fchmod(file.descriptor, mode ?? Self.mode(of: path)) == 0,
            !exists || fchown(file.descriptor, status.st_uid, status.st_gid) == 0
        else { throw failure("write", path, code == 0 ? errno : code) }
        try file.commit()
    }

    /// Returns the permissions of a file, or those of a new file if it does not exist.
    static func mode(of path: String) -> mode_t {
        var status = stat()
        return stat(path, &status) == 0 ? status.st_mode & 0o777 : 0o644
    }

    /// Writes a file unless it has these contents.
    /// - Returns: whether it wrote.
    @discardableResult
    static func update(_ path: String, to bytes: [UInt8]) throws -> Bool {
        guard (try? read(path)) != bytes else { return false }
        try write(bytes, to: path)
        return true
    }

    /// Returns nil if the file does not exist.
    static func modificationTime(_ path: String) -> Date? {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        return Date(
            timeIntervalSince1970: Double(status.st_mtim.tv_sec) + Double(status.st_mtim.tv_nsec) / 1e9)
    }

    static func remove(_ path: String) throws {
        guard unlink(path) == 0 || errno == ENOENT else { throw failure("remove", path, errno) }
    }

    static func createDirectory(_ path: String) throws {
        guard mkdir(path, 0o755) == 0 || errno == EEXIST else { throw failure("create", path, errno) }
    }

    static func names(in directory: String) throws -> [String] {
        guard access(directory, R_OK) == 0 else { throw failure("list", directory, errno) }
        return try FileManager.default.contentsOfDirectory(atPath: directory).sorted()
    }

    static func subdirectories(of directory: String) throws -> [String] {
        try names(in: directory).filter { !$0.hasPrefix(".") && exists("\(directory)/\($0)/") }
    }

    static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

    /// Returns the path without links and redundant slashes, or unchanged if it does not exist.
    static func resolved(_ path: String) -> String {
        guard let real = realpath(path, nil) else { return path }
        defer { free(real) }
        return String(cString: real)
    }

    private static func failure(_ verb: String, _ path: String, _ code: Int32) -> CommandFailure {
        CommandFailure(.inputOutput, "cannot \(verb) \(path): \(ErrorMessage.system(code))")
    }
}

extension TOMLNode {
    init(bytes: [UInt8]) throws {
        if bytes.starts(with: [0xff, 0xfe]) || bytes.starts(with: [0xfe, 0xff]) {
            throw CommandFailure(.badData, "the file is UTF-16, but containerd requires UTF-8")
        }
        self = try Self.parse(String(decoding: bytes, as: UTF8.self))
    }

    package var members: [String: TOMLNode] { if case .table(let members) = value { members } else { [:] } }
    package var stringValue: String? { if case .string(let text) = value { text } else { nil } }
    package var stringValues: [String] {
        if case .list(let items) = value { items.compactMap(\.stringValue) } else { [] }
    }
}
