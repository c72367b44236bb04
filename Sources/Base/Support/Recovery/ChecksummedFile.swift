import Glibc

/// A file whose first line holds the checksum of the rest (Sources/Node/state-formats.md). All methods block.
struct ChecksummedFile: Sendable {
    let path: String

    /// Returns the payload, or nil if the file is missing, unreadable or corrupt.
    func read() -> [UInt8]? {
        guard let bytes = try? StateFile(path).read(), let end = bytes.firstIndex(of: UInt8(ascii: "\n"))
        else { return nil }
        let payload = Array(bytes[(end + 1)...])
        return bytes[...end].elementsEqual(Self.header(for: payload)) ? payload : nil
    }

    func write(_ payload: [UInt8]) throws {
        // A corrupt inode can look like a directory, which no rename replaces.
        rmdir(path)
        try StateFile(path, usesReserve: true).write(Self.header(for: payload) + payload)
    }

    private static func header(for payload: [UInt8]) -> [UInt8] {
        Array("edgenode-copy-v1 \(Digest(of: payload))\n".utf8)
    }
}
