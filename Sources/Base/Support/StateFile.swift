import Glibc

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder
import class FoundationEssentials.JSONEncoder

/// A small file that holds state across restarts. It is read whole and replaced atomically.
///
/// Only a missing file reads as nil. An unreadable file throws `TextFileError` and invalid JSON throws
/// `DecodingError`, so that the caller decides whether the state may be discarded.
///
/// `read` and `write` block. `load` and `save` do the same on another thread, and complete even in a canceled
/// task. The caller serializes writes.
package struct StateFile: Sendable {
    private static let sizeLimit = 256 << 20
    private static let pool = try? BlockingPool(name: "state", threads: 2)

    package let path: String
    private let mode: mode_t
    private let usesReserve: Bool

    /// - Parameters:
    ///   - mode: the permissions of the file, reduced by the umask.
    ///   - usesReserve: whether the file is saved through the `DiskReserve` when the disk is full. That is for state
    ///     without which a rollback or a setting would fail; counters and caches must not use the reserve up.
    package init(_ path: String, mode: mode_t = 0o600, usesReserve: Bool = false) {
        self.path = path
        self.mode = mode
        self.usesReserve = usesReserve
    }

    package func read() throws(TextFileError) -> [UInt8]? {
        do { return try TextFile(path, limit: Self.sizeLimit).bytes } catch {
            if case .unreadable(_, let code) = error, code == ENOENT || code == ENOTDIR { return nil }
            throw error
        }
    }

    package func read<Value: Decodable>(_: Value.Type, decoder: JSONDecoder = JSONDecoder()) throws -> Value?
    {
        try read().map { try decoder.decode(Value.self, from: Data($0)) }
    }

    /// Creates the file's directory with mode 0700 if it is missing, but not the directories above it.
    package func write(_ bytes: some Collection<UInt8>) throws(AtomicFile.Failure) {
        if let slash = path.lastIndex(of: "/") { mkdir(String(path[..<slash]), 0o700) }
        let reserve = usesReserve ? DiskReserve(for: path) : nil
        do { try AtomicFile.write(bytes, to: path, mode: mode) } catch {
            guard error.isNoSpace, let reserve else { throw error }
            if reserve.write(Array(bytes), to: path) { return }
            // The reserve has released the spares that it could not overwrite.
            return try AtomicFile.write(bytes, to: path, mode: mode)
        }
        reserve?.refill(toFit: bytes.count)
    }

    package func load() async throws -> [UInt8]? { try await Self.onThread { try read() } }

    package func load<Value: Decodable & Sendable>(_: Value.Type) async throws -> Value? {
        try await Self.onThread { try read(Value.self) }
    }

    package func save(_ bytes: [UInt8]) async throws { try await Self.onThread { try write(bytes) } }

    package func save(
        json value: some Encodable & Sendable,
        formatting: JSONEncoder.OutputFormatting = [.sortedKeys, .withoutEscapingSlashes]
    ) async throws {
        try await Self.onThread { try write(JSONEncoder(formatting: formatting).encode(value)) }
    }

    /// Runs short work that reads or writes files. If no thread could be started, it blocks the caller.
    package static func onThread<Value: Sendable>(_ work: @escaping @Sendable () throws -> Value) async throws
        -> Value
    {
        guard let pool else { return try work() }
        return try await pool.run(work)
    }
}
