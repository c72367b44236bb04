import ChunkStore
import Glibc
import HTTPFront
import Support

import class FoundationEssentials.FileManager

/// A backup in a directory, which is locked while this value exists.
package struct DirectoryStorage: BackupStorage {
    package let path: String
    /// The file `version`, which carries the lock.
    private let lock: OpenFile

    /// Opens a backup. For writing, it is created if the directory is missing or empty.
    package init(_ path: String, forWriting: Bool) throws {
        self.path = path
        let version = "\(path)/\(VersionFile.name)"
        if forWriting, access(version, F_OK) != 0 {
            for slash in path.indices.dropFirst() where path[slash] == "/" {
                try Self.makeDirectory(String(path[..<slash]), mode: 0o755)
            }
            try Self.makeDirectory(path)
            guard try Self.entries(of: path).allSatisfy({ $0 == "lost+found" || $0.hasPrefix("version.new") })
            else {
                throw CommandFailure(
                    .cannotCreate,
                    "\(path) is not empty and is not a backup; specify a new or empty directory")
            }
            try Self.writing { try AtomicFile.write(VersionFile.bytes, to: version, ifExists: .fail) }
        }
        let descriptor = open(version, (forWriting ? O_RDWR : O_RDONLY) | O_CLOEXEC)
        guard descriptor >= 0 else {
            let hint =
                errno == ENOENT
                ? "specify a directory that edgenode backup wrote" : "run this with sudo, or check its owner"
            throw CommandFailure(.noInput, "cannot open \(version): \(ErrorMessage.system(errno)); \(hint)")
        }
        lock = OpenFile(owning: descriptor)
        if flock(descriptor, (forWriting ? LOCK_EX : LOCK_SH) | LOCK_NB) != 0, errno == EWOULDBLOCK {
            throw CommandFailure(.unavailable, "another backup or restore is using \(path); try again later")
        }
        var found: [UInt8] = []
        try Self.file(at: version).readBlocks(named: version) { found += $0 }
        try VersionFile.check(found, in: path)
        guard forWriting else { return }
        guard chmod(path, 0o700) == 0 else { throw Self.failure("restrict access to", path) }
        for name in ["snapshots", "blobs"] + DigestAlgorithm.allCases.map({ "blobs/\($0.rawValue)" }) {
            try Self.makeDirectory("\(path)/\(name)")
        }
    }

    package func names(in directory: String) throws -> [String] {
        try Self.entries(of: "\(path)/\(directory)")
    }

    package func blobSizes() -> [String: Int64]? { nil }

    package func read(_ name: String, _ body: (UnsafeRawBufferPointer) throws -> Void) throws {
        try file(name).readBlocks(named: "\(path)/\(name)", body)
    }

    package func file(_ name: String) throws -> FileSlice { try Self.file(at: "\(path)/\(name)") }

    package func write(_ bytes: [UInt8], to name: String) throws {
        try Self.writing { try AtomicFile.write(bytes, to: "\(path)/\(name)") }
    }

    package func write(_ name: String, fill: ((UnsafeRawBufferPointer) throws -> Void) async throws -> Bool)
        async throws -> Bool
    {
        let target = "\(path)/\(name)"
        let file = try Self.writing { try AtomicFile(target) }
        let isComplete = try await fill { bytes in
            guard writeAll(bytes, to: file.descriptor) == 0 else { throw Self.failure("write", target) }
        }
        if isComplete { try Self.writing { try file.commit() } }
        return isComplete
    }

    package func delete(_ names: [String], in directory: String) throws -> Int64 {
        var freed: Int64 = 0
        for file in names.map({ "\(path)/\(directory)/\($0)" }) {
            freed += (try? Self.file(at: file).count) ?? 0
            guard unlink(file) == 0 else { throw Self.failure("delete", file) }
        }
        try Self.synchronize("\(path)/\(directory)")
        return freed
    }

    private static func file(at path: String) throws -> FileSlice {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { throw failure("read", path, .badData) }
        let file = OpenFile(owning: descriptor)
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
            throw CommandFailure(.badData, "\(path) is not a regular file")
        }
        return FileSlice(file: file, range: 0..<Int64(status.st_size))
    }

    private static func entries(of directory: String) throws -> [String] {
        guard access(directory, R_OK | X_OK) == 0,
            let names = try? FileManager.default.contentsOfDirectory(atPath: directory)
        else { throw failure("list", directory, .noInput) }
        return names
    }

    private static func makeDirectory(_ path: String, mode: mode_t = 0o700) throws {
        if mkdir(path, mode) == 0 { return try synchronize(path + "/..") }
        guard errno == EEXIST else { throw failure("create", path) }
    }

    private static func synchronize(_ directory: String) throws {
        let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        defer { if descriptor >= 0 { close(descriptor) } }
        // Some file systems cannot sync directories, and a parent may be unreadable.
        guard descriptor >= 0 && fsync(descriptor) == 0 || [EACCES, EINVAL, ENOTSUP].contains(errno) else {
            throw failure("sync", directory, .inputOutput)
        }
    }

    private static func writing<Value>(_ body: () throws -> Value) throws -> Value {
        do { return try body() } catch let error as AtomicFile.Failure {
            throw CommandFailure(.cannotCreate, "\(error)")
        }
    }

    private static func failure(
        _ verb: String, _ path: String, _ status: CommandFailure.Status = .cannotCreate
    )
        -> CommandFailure
    {
        let reason = ErrorMessage.system(errno)
        return CommandFailure(status, "cannot \(verb) \(path): \(reason)")
    }
}
