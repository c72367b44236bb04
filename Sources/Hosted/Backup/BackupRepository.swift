import ChunkStore
import HTTPFront
import NIOCore
import Support

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder
import class FoundationEssentials.JSONEncoder

/// The blobs and snapshots of a backup (Sources/Hosted/backup-format.md). A snapshot is written after its blobs, and
/// deleted before them.
package struct BackupRepository: Sendable {
    private static let hashLength = 16
    private static let snapshots = "snapshots"

    let storage: any BackupStorage

    package init(_ storage: any BackupStorage) { self.storage = storage }

    package var path: String { storage.path }

    // MARK: blobs

    static func name(of digest: Digest) -> String { "blobs/\(digest.algorithm.rawValue)/\(digest.hex)" }

    private func path(of digest: Digest) -> String { "\(path)/\(Self.name(of: digest))" }

    private func check(_ found: Digest, is digest: Digest) throws {
        guard found != digest else { return }
        throw CommandFailure(
            .badData, "\(path(of: digest)) is corrupt: its content does not match its digest")
    }

    /// Opens and verifies a blob.
    func file(of digest: Digest) async throws -> FileSlice {
        let file = try await storage.file(Self.name(of: digest))
        var hasher = DigestHasher(digest.algorithm)
        try file.readBlocks(named: path(of: digest)) { hasher.update($0) }
        try check(hasher.finalize(), is: digest)
        return file
    }

    /// Verifies a blob.
    /// - Returns: a message that names its file if that is corrupt or unreadable.
    func defect(of digest: Digest) async throws -> String? {
        do {
            var hasher = DigestHasher(digest.algorithm)
            try await storage.read(Self.name(of: digest)) { hasher.update($0) }
            try check(hasher.finalize(), is: digest)
            return nil
        } catch let failure as CommandFailure where failure.status == .badData {
            return failure.message
        }
    }

    /// Returns the verified bytes of a small blob.
    private func bytes(of digest: Digest) async throws -> [UInt8] {
        let found = try await storage.bytes(of: Self.name(of: digest))
        try check(Digest(digest.algorithm, of: found), is: digest)
        return found
    }

    /// Returns the saved files of the data directory, by relative path.
    package func files(of snapshot: Snapshot) async throws -> [String: [UInt8]] {
        var files: [String: [UInt8]] = [:]
        for (name, digest) in snapshot.files { files[name] = try await bytes(of: digest) }
        return files
    }

    private func add(_ bytes: [UInt8]) async throws -> Digest {
        let digest = Digest(of: bytes)
        if try await defect(of: digest) != nil { try await storage.write(bytes, to: Self.name(of: digest)) }
        return digest
    }

    /// Writes a blob.
    /// - Returns: false if the bytes end early or do not match the digest. Nothing is written then.
    func add(_ digest: Digest, from body: any BodyProducer) async throws -> Bool {
        try await storage.write(Self.name(of: digest)) { append in
            var hasher = DigestHasher(digest.algorithm)
            while case .bytes(let buffer)? = try? await body.next() {
                try buffer.withUnsafeReadableBytes { bytes in
                    hasher.update(bytes)
                    try append(bytes)
                }
            }
            return hasher.finalize() == digest
        }
    }

    // MARK: snapshots

    /// The file name of each snapshot, by number.
    private func snapshotFiles() async throws -> [Int: String] {
        var files: [Int: String] = [:]
        for name in try await storage.names(in: Self.snapshots) where name.hasSuffix(".json") {
            if let number = Int32(name.prefix { $0 != "-" }) { files[Int(number)] = name }
        }
        return files
    }

    /// Returns the numbers of the snapshots, oldest first.
    package func snapshotNumbers() async throws -> [Int] { try await snapshotFiles().keys.sorted() }

    private static func name(ofSnapshot number: Int, _ bytes: [UInt8]) -> String {
        "\(number.zeroPadded(to: 6))-\(Digest(of: bytes).hex.prefix(hashLength)).json"
    }

    /// Reads and verifies a snapshot and its log.
    package func snapshot(_ number: Int) async throws -> Snapshot {
        guard let name = try await snapshotFiles()[number] else {
            throw CommandFailure(
                .noInput, "\(path) has no snapshot \(number); see edgenode restore --list \(path)")
        }
        let file = "\(path)/\(Self.snapshots)/\(name)"
        let text = try await storage.bytes(of: "\(Self.snapshots)/\(name)")
        guard name == Self.name(ofSnapshot: number, text),
            let document = try? JSONDecoder().decode(Snapshot.Document.self, from: Data(text)),
            let log = try? Digest(parsing: document.log),
            let files = try? document.files.mapValues({ try Digest(parsing: $0) })
        else { throw CommandFailure(.badData, "\(file) is corrupt") }
        let contents: NodeContents
        do {
            contents = try NodeContents(
                log: try await bytes(of: log), named: path(of: log), local: document.local)
        } catch let failure as CommandFailure where failure.status != .badData {
            throw failure
        } catch {
            throw CommandFailure(.badData, "cannot read the log of \(file): \(error)")
        }
        return Snapshot(
            number: number, time: document.time, contents: contents, index: ContentIndex(contents),
            files: files,
            log: log, missing: Set(document.missing.compactMap { try? Digest(parsing: $0) }))
    }

    /// Returns nil if the snapshot is corrupt. An unavailable bucket is still an error.
    package func intactSnapshot(_ number: Int) async throws -> Snapshot? {
        do { return try await snapshot(number) } catch let failure as CommandFailure
            where failure.status == .badData
        {
            return nil
        }
    }

    /// Writes a snapshot whose blobs are in the backup.
    /// - Returns: its number.
    func addSnapshot(_ contents: NodeContents, files: [String: [UInt8]], missing: [Digest], time: Int64)
        async throws -> Int
    {
        var digests: [String: String] = [:]
        for (name, bytes) in files { digests[name] = try await add(bytes).description }
        let document = Snapshot.Document(
            time: time, log: try await add(contents.log).description, files: digests,
            local: contents.local, missing: missing.map(\.description).sorted())
        let encoder = JSONEncoder(formatting: [.sortedKeys, .prettyPrinted, .withoutEscapingSlashes])
        let text = Array(try encoder.encode(document)) + [UInt8(ascii: "\n")]
        let number = (try await snapshotNumbers().last ?? 0) + 1
        try await storage.write(text, to: "\(Self.snapshots)/\(Self.name(ofSnapshot: number, text))")
        return number
    }

    /// Deletes all but the newest snapshots, and the blobs that those do not need.
    /// - Throws: before it deletes anything, if a snapshot that is to be kept is unreadable, or if the node has
    ///   lost content that a deleted snapshot has.
    package func prune(keeping count: Int) async throws -> (snapshots: Int, bytes: Int64) {
        let files = try await snapshotFiles()
        let kept = files.keys.sorted().suffix(count)
        let deleted = files.filter { !kept.contains($0.key) }
        try await checkNothingIsLost(byDeleting: Array(deleted.keys), newest: kept.last)
        var needed: Set<String> = []
        for number in kept {
            let snapshot = try await snapshot(number)
            for digest in [snapshot.log] + snapshot.files.values + snapshot.index.blobs.keys {
                needed.insert(Self.name(of: digest))
            }
        }
        // After a crash, no snapshot may be left whose blobs are gone.
        try await storage.delete(Array(deleted.values), in: Self.snapshots)
        var freed: Int64 = 0
        for directory in DigestAlgorithm.allCases.map({ "blobs/\($0.rawValue)" }) {
            let unused = try await storage.names(in: directory).filter {
                !needed.contains("\(directory)/\($0)")
            }
            freed += try await storage.delete(unused, in: directory)
        }
        return (deleted.count, freed)
    }
}
