import ChunkStore
import Glibc
import HTTPFront
import NIOCore
import PullThrough
import Support

import struct FoundationEssentials.Data
import class FoundationEssentials.FileManager
import class FoundationEssentials.JSONDecoder
import class FoundationEssentials.JSONEncoder

/// A locked backup directory (docs/backup.md). Files are only ever replaced atomically, and a snapshot is written after
/// its blobs. Its methods block, so only commands use it.
package struct BackupDirectory: Sendable {
    private static let versionLine = "edgenode backup 1\n"
    private static let blockSize: Int64 = 1 << 20
    private static let hashLength = 16

    package let path: String
    /// The file `version`, which carries the lock.
    private let lock: OpenFile

    /// Opens a backup. For writing, it is created if the directory is missing or empty.
    package init(_ path: String, forWriting: Bool) throws {
        self.path = path
        let version = path + "/version"
        if forWriting, access(version, F_OK) != 0 {
            try Self.makeDirectory(path)
            guard try Self.entries(of: path).allSatisfy({ $0 == "lost+found" || $0.hasPrefix("version.new") })
            else {
                throw CommandFailure(
                    .cannotCreate,
                    "\(path) is not empty and is not a backup; specify a new or empty directory")
            }
            try Self.writing { try AtomicFile.write(Self.versionLine.utf8, to: version, ifExists: .fail) }
        }
        let descriptor = open(version, (forWriting ? O_RDWR : O_RDONLY) | O_CLOEXEC)
        guard descriptor >= 0 else {
            let hint = errno == ENOENT ? "specify a directory that edgenode backup wrote" : "check its owner"
            throw CommandFailure(.noInput, "cannot open \(version): \(ErrorMessage.system(errno)); \(hint)")
        }
        lock = OpenFile(owning: descriptor)
        if flock(descriptor, (forWriting ? LOCK_EX : LOCK_SH) | LOCK_NB) != 0, errno == EWOULDBLOCK {
            throw CommandFailure(.unavailable, "another backup or restore is using \(path); try again later")
        }
        guard try bytes(of: version).elementsEqual(Self.versionLine.utf8) else {
            throw CommandFailure(
                .badData,
                "\(version) is corrupt or from a newer edgenode: expected \"\(Self.versionLine.dropLast())\"")
        }
        guard forWriting else { return }
        guard chmod(path, 0o700) == 0 else { throw Self.failure("restrict access to", path) }
        for name in ["snapshots", "blobs"] + DigestAlgorithm.allCases.map({ "blobs/\($0.rawValue)" }) {
            try Self.makeDirectory("\(path)/\(name)")
        }
    }

    // MARK: blobs

    func path(of digest: Digest) -> String { "\(path)/blobs/\(digest.algorithm.rawValue)/\(digest.hex)" }

    /// Opens a blob without verifying it.
    func file(of digest: Digest) throws -> FileSlice { try Self.file(at: path(of: digest)) }

    /// Throws an error that names the file unless it has the digest.
    func verify(_ digest: Digest) throws {
        var hasher = DigestHasher(digest.algorithm)
        try Self.read(path(of: digest)) { hasher.update($0) }
        guard hasher.finalize() == digest else { throw corruption(of: digest) }
    }

    func corruption(of digest: Digest) -> CommandFailure {
        CommandFailure(.badData, "\(path(of: digest)) is corrupt: its content does not match its digest")
    }

    /// Returns the verified bytes of a small blob.
    package func bytes(of digest: Digest) throws -> [UInt8] {
        let found = try bytes(of: path(of: digest))
        guard Digest(digest.algorithm, of: found) == digest else { throw corruption(of: digest) }
        return found
    }

    private func add(_ bytes: [UInt8]) throws -> Digest {
        let digest = Digest(of: bytes)
        if (try? verify(digest)) == nil {
            try Self.writing { try AtomicFile.write(bytes, to: path(of: digest)) }
        }
        return digest
    }

    /// Writes a blob.
    /// - Returns: false if the bytes end early or do not match the digest. Nothing is written then.
    func add(_ digest: Digest, from body: any BodyProducer) async throws -> Bool {
        let target = path(of: digest)
        let file = try Self.writing { try AtomicFile(target) }
        var hasher = DigestHasher(digest.algorithm)
        while case .bytes(let buffer)? = try? await body.next() {
            try buffer.withUnsafeReadableBytes { bytes in
                hasher.update(bytes)
                var written = 0
                while written < bytes.count {
                    let count = write(
                        file.descriptor, bytes.baseAddress?.advanced(by: written), bytes.count - written)
                    if count < 0, errno == EINTR { continue }
                    guard count > 0 else { throw Self.failure("write", target) }
                    written += count
                }
            }
        }
        guard hasher.finalize() == digest else { return false }
        try Self.writing { try file.commit() }
        return true
    }

    // MARK: snapshots

    /// The file name of each snapshot, by number.
    private func snapshotFiles() throws -> [Int: String] {
        var files: [Int: String] = [:]
        for name in try Self.entries(of: path + "/snapshots") where name.hasSuffix(".json") {
            if let number = Int32(name.prefix { $0 != "-" }) { files[Int(number)] = name }
        }
        return files
    }

    /// Returns the numbers of the snapshots, oldest first.
    package func snapshotNumbers() throws -> [Int] { try snapshotFiles().keys.sorted() }

    private static func name(ofSnapshot number: Int, _ bytes: [UInt8]) -> String {
        let digits = String(number)
        return String(repeating: "0", count: max(0, 6 - digits.count))
            + "\(digits)-\(Digest(of: bytes).hex.prefix(hashLength)).json"
    }

    /// Reads and verifies a snapshot and its log.
    package func snapshot(_ number: Int) throws -> Snapshot {
        guard let name = try snapshotFiles()[number] else {
            throw CommandFailure(
                .noInput, "\(path) has no snapshot \(number); see edgenode restore --list \(path)")
        }
        let file = "\(path)/snapshots/\(name)"
        let text = try bytes(of: file)
        guard name == Self.name(ofSnapshot: number, text),
            let document = try? JSONDecoder().decode(Snapshot.Document.self, from: Data(text)),
            let log = try? Digest(parsing: document.log),
            let files = try? document.files.mapValues({ try Digest(parsing: $0) })
        else { throw CommandFailure(.badData, "\(file) is corrupt") }
        let contents: NodeContents
        do {
            contents = try NodeContents(log: try bytes(of: log), named: path(of: log), local: document.local)
        } catch {
            throw CommandFailure(.badData, "cannot read the log of \(file): \(error)")
        }
        return Snapshot(
            number: number, time: document.time, contents: contents, index: ContentIndex(contents),
            files: files,
            log: log, missing: Set(document.missing.compactMap { try? Digest(parsing: $0) }))
    }

    /// Writes a snapshot whose blobs are in the backup.
    /// - Returns: its number.
    func addSnapshot(_ contents: NodeContents, files: [String: [UInt8]], missing: [Digest], time: Int64)
        throws -> Int
    {
        let document = Snapshot.Document(
            time: time, log: "\(try add(contents.log))", files: try files.mapValues { "\(try add($0))" },
            local: contents.local, missing: missing.map(\.description).sorted())
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .prettyPrinted, .withoutEscapingSlashes]
        let text = Array(try encoder.encode(document)) + [UInt8(ascii: "\n")]
        let number = (try snapshotNumbers().last ?? 0) + 1
        try Self.writing {
            try AtomicFile.write(text, to: "\(path)/snapshots/\(Self.name(ofSnapshot: number, text))")
        }
        return number
    }

    /// Deletes all but the newest snapshots, and the blobs that those do not need.
    /// - Throws: before it deletes anything, if a snapshot that is to be kept is unreadable, or if the node has
    ///   lost content that a deleted snapshot has.
    package func prune(keeping count: Int) throws -> (snapshots: Int, bytes: Int64) {
        let files = try snapshotFiles()
        let kept = files.keys.sorted().suffix(count)
        try checkNothingIsLost(byDeleting: files.keys.filter { !kept.contains($0) }, newest: kept.last)
        var needed: Set<String> = []
        for number in kept {
            let snapshot = try snapshot(number)
            for digest in [snapshot.log] + snapshot.files.values + snapshot.index.blobs.keys {
                needed.insert(path(of: digest))
            }
        }
        for (number, name) in files where !kept.contains(number) {
            try Self.remove("\(path)/snapshots/\(name)")
        }
        // After a crash, no snapshot may be left whose blobs are gone.
        try Self.synchronize(path + "/snapshots")
        var freed: Int64 = 0
        for directory in DigestAlgorithm.allCases.map({ "\(path)/blobs/\($0.rawValue)" }) {
            for file in try Self.entries(of: directory).map({ "\(directory)/\($0)" })
            where !needed.contains(file) {
                freed += (try? Self.file(at: file).count) ?? 0
                try Self.remove(file)
            }
        }
        return (files.count - kept.count, freed)
    }

    // MARK: files

    private func bytes(of file: String) throws -> [UInt8] {
        var bytes: [UInt8] = []
        try Self.read(file) { bytes += $0 }
        return bytes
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

    private static func read(_ path: String, _ body: ([UInt8]) -> Void) throws {
        let slice = try file(at: path)
        for offset in stride(from: 0, to: slice.count, by: Int(blockSize)) {
            var block = [UInt8](repeating: 0, count: Int(min(blockSize, slice.count - offset)))
            do {
                try block.withUnsafeMutableBytes { try FileBytes.readNow(slice.file, at: offset, into: $0) }
            } catch let error as FileBytes.Failure {
                throw CommandFailure(.badData, "cannot read \(path): \(ErrorMessage.system(error.code))")
            }
            body(block)
        }
    }

    private static func entries(of directory: String) throws -> [String] {
        guard access(directory, R_OK | X_OK) == 0,
            let names = try? FileManager.default.contentsOfDirectory(atPath: directory)
        else { throw failure("list", directory, .noInput) }
        return names
    }

    private static func makeDirectory(_ path: String) throws {
        if mkdir(path, 0o700) == 0 { return try synchronize(path + "/..") }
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

    private static func remove(_ path: String) throws {
        guard unlink(path) == 0 else { throw failure("delete", path) }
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
