import Glibc
import Logging

/// A JSON state file with a checksummed copy in `PATH.copy`, so that its value survives the loss of either.
/// It is saved on a full disk too, if there is a `DiskReserve`. The caller serializes writes.
package struct MirroredFile<Value: Codable & Sendable>: Sendable {
    private let file: StateFile
    private let copy: ChecksummedFile
    private let logger: Logger

    package init(_ path: String, logger: Logger) {
        file = StateFile(path, usesReserve: true)
        copy = ChecksummedFile(path: path + ".copy")
        self.logger = logger
    }

    /// Returns the value, and repairs the file or its copy if one is damaged. Blocks.
    /// - Throws: like `StateFile.read`, if the file is damaged and has no intact copy.
    package func read() throws -> Value? {
        let saved = copy.read()
        let found = RecoverableFile(file.path, copy: saved) {
            (try? JSONCoding.decode(Value.self, from: $0)) != nil
        }
        guard let bytes = found.bytes else { return try file.read(Value.self) }
        found.repair(logger: logger)
        if bytes != saved, updateCopy(bytes), saved == nil {
            logger.notice("created \(copy.path), which was missing or damaged")
        }
        return try JSONCoding.decode(Value.self, from: bytes)
    }

    /// Succeeds once the file is written, even if the copy cannot be.
    package func save(_ value: Value) async throws {
        try await StateFile.onThread { try write(value) }
    }

    /// Like `save`, but blocks.
    package func write(_ value: Value) throws {
        let bytes = try JSONCoding.encode(value)
        try file.write(bytes)
        _ = updateCopy(bytes)
    }

    private func updateCopy(_ bytes: [UInt8]) -> Bool {
        do { try copy.write(bytes) } catch {
            // An outdated copy must not replace the file later.
            unlink(copy.path)
            logger.warning("failed to save a copy of \(file.path)", metadata: ["reason": "\(error)"])
            return false
        }
        return true
    }
}
