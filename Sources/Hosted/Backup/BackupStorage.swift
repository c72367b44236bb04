import Glibc
import PullThrough
import Support

/// The files of a backup, by their paths relative to its root. A file appears whole or not at all.
///
/// Methods may block, so only commands use them. They throw a `CommandFailure`, whose status is `badData` only if the file
/// itself is missing or unreadable.
package protocol BackupStorage: Sendable {
    /// The directory or URL, for messages.
    var path: String { get }

    /// Returns the names of the files in a directory.
    func names(in directory: String) async throws -> [String]
    /// Returns the size of each blob by its path if reading all blobs is too expensive, and otherwise nil.
    func blobSizes() async throws -> [String: Int64]?
    func read(_ name: String, _ body: (UnsafeRawBufferPointer) throws -> Void) async throws
    /// Returns the file, or a temporary copy of it.
    func file(_ name: String) async throws -> FileSlice
    func write(_ bytes: [UInt8], to name: String) async throws
    /// - Parameter fill: passes the bytes to its argument, and returns false if they are to be discarded.
    /// - Returns: the result of `fill`.
    func write(_ name: String, fill: ((UnsafeRawBufferPointer) throws -> Void) async throws -> Bool)
        async throws -> Bool
    /// Durably deletes files of a directory.
    /// - Returns: their total size.
    @discardableResult
    func delete(_ names: [String], in directory: String) async throws -> Int64
}

/// The file that marks a backup.
enum VersionFile {
    static let name = "version"
    static let bytes = Array("edgenode backup 1\n".utf8)

    static func check(_ found: [UInt8], in path: String) throws {
        guard found != bytes else { return }
        let line = String(decoding: bytes.dropLast(), as: UTF8.self)
        throw CommandFailure(
            .badData, "\(path)/\(name) is corrupt or from a newer edgenode: expected \"\(line)\"")
    }
}

extension BackupStorage {
    func bytes(of name: String) async throws -> [UInt8] {
        var bytes: [UInt8] = []
        try await read(name) { bytes += $0 }
        return bytes
    }
}

extension FileSlice {
    /// Passes all bytes to `body`.
    /// - Parameter path: for messages.
    func readBlocks(named path: String, _ body: (UnsafeRawBufferPointer) throws -> Void) throws {
        let blockSize = 1 << 20
        for offset in stride(from: range.lowerBound, to: range.upperBound, by: blockSize) {
            var block = [UInt8](repeating: 0, count: min(blockSize, Int(range.upperBound - offset)))
            do {
                try block.withUnsafeMutableBytes { try FileBytes.readNow(file, at: offset, into: $0) }
            } catch let error as FileBytes.Failure {
                throw CommandFailure(.badData, "cannot read \(path): \(ErrorMessage.system(error.code))")
            }
            try block.withUnsafeBytes(body)
        }
    }
}
