import Glibc
import PullThrough
import Support

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder
import class FoundationEssentials.JSONEncoder

/// A small file in the data directory that is replaced atomically.
package struct DataFile: Sendable {
    package let path: String

    package init(_ path: String) { self.path = path }

    /// Returns nil if the file does not exist. Blocks.
    package func read() throws -> [UInt8]? {
        access(path, F_OK) == 0 ? try TextFile(path, limit: 256 << 20).bytes : nil
    }

    /// Returns nil if the file does not exist. Blocks.
    package func read<Value: Decodable>(_: Value.Type) throws -> Value? {
        try read().map { try JSONDecoder().decode(Value.self, from: Data($0)) }
    }

    package func firstLine() async throws -> String {
        try await Self.onThread { [path] in try TextFile.firstLine(of: path) ?? "" }
    }

    /// Runs work that reads or writes files.
    package static func onThread<Value: Sendable>(_ work: @escaping @Sendable () throws -> Value) async throws
        -> Value
    {
        try await FileBytes.onThread(work)
    }

    /// Creates the file's directory if it is missing. Also writes in a task that is canceled.
    package func write(_ bytes: [UInt8]) async throws {
        let writing = Task { [path] in
            try await FileBytes.onThread {
                if let slash = path.lastIndex(of: "/") { mkdir(String(path[..<slash]), 0o700) }
                try AtomicFile.write(bytes, to: path)
            }
        }
        try await writing.value
    }

    package func write(json value: some Encodable) async throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        try await write(Array(try encoder.encode(value)))
    }
}
