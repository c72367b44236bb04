import CSodium
import Glibc
import Support

/// The file that stores a node's key: one line with the format version and one with the seed in lower-case
/// hexadecimal. It is created with mode 0600.
public enum NodeKeyFile {
    /// The first line of the file.
    static let version = "edgenode-key-v1"
    private static let hexCount = NodeKey.seedByteCount * 2
    private static var fileCount: Int { version.utf8.count + 1 + hexCount + 1 }

    /// Loads the key at `path`, or creates it if the file does not exist. Two processes that start at the
    /// same time get the same key.
    /// - Throws: `NodeKeyError`; an unreadable or exposed file is an error and is never replaced.
    public static func loadOrCreate(at path: String) throws -> NodeKey {
        do {
            return try load(from: path)
        } catch NodeKeyError.cannotOpen(_, let reason) where reason == text(ENOENT) {
            do {
                return try create(at: path)
            } catch NodeKeyError.alreadyExists {
                return try load(from: path)
            }
        }
    }

    /// - Throws: `NodeKeyError` if the file is missing, accessible to all users, of another version or
    ///   corrupt.
    public static func load(from path: String) throws -> NodeKey {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)
        guard descriptor >= 0 else { throw NodeKeyError.cannotOpen(path: path, reason: text(errno)) }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else {
            throw NodeKeyError.cannotOpen(path: path, reason: text(errno))
        }
        guard status.st_mode & S_IFMT == S_IFREG else { throw NodeKeyError.notAFile(path: path) }
        guard status.st_mode & 0o007 == 0 else {
            throw NodeKeyError.exposed(path: path, mode: status.st_mode)
        }
        return try decode(path: path) { buffer, limit in
            var filled = 0
            while filled < limit {
                let count = read(descriptor, buffer + filled, limit - filled)
                if count < 0, errno == EINTR { continue }
                guard count >= 0 else { throw NodeKeyError.cannotOpen(path: path, reason: text(errno)) }
                if count == 0 { break }
                filled += count
            }
            return filled
        }
    }

    /// Parses the content of a key file.
    /// - Parameter path: used only in errors.
    package static func parse(_ bytes: [UInt8], path: String) throws -> NodeKey {
        try decode(path: path) { buffer, limit in
            for (index, byte) in bytes.prefix(limit).enumerated() { buffer[index] = byte }
            return min(bytes.count, limit)
        }
    }

    /// - Parameter fill: writes up to the given number of bytes of the file, and returns their count.
    private static func decode(path: String, fill: (UnsafeMutablePointer<UInt8>, Int) throws -> Int) throws
        -> NodeKey
    {
        // Read more than the expected size to detect trailing data.
        let limit = 3 * fileCount
        let content = try SecretBytes(count: limit + 1) { buffer in
            let filled = try fill(buffer, limit)
            // A key that was stored elsewhere may come back with a byte order mark, whitespace or other line
            // endings.
            var end = 0
            for index in 0..<filled where buffer[index] == 0x0a || (0x21...0x7e).contains(buffer[index]) {
                buffer[end] = buffer[index]
                end += 1
            }
            while end > 0, buffer[end - 1] == 0x0a { end -= 1 }
            buffer[end] = 0x0a
            // Zero the rest of the buffer; neither line may contain a zero byte.
            for index in (end + 1)..<(limit + 1) { buffer[index] = 0 }
        }
        return try content.withBytes { bytes in
            try parseLines(UnsafeBufferPointer(start: bytes, count: fileCount + 1), path: path)
        }
    }

    private static func parseLines(_ content: UnsafeBufferPointer<UInt8>, path: String) throws -> NodeKey {
        let line = content.prefix { $0 != UInt8(ascii: "\n") && $0 != 0 }
        guard line.elementsEqual(version.utf8) else {
            let isText = !line.isEmpty && line.allSatisfy { $0 > 0x20 && $0 < 0x7f }
            guard isText, line.starts(with: "edgenode-key-".utf8) else {
                throw NodeKeyError.malformed(path: path)
            }
            throw NodeKeyError.unknownVersion(
                path: path, found: String(decoding: line.prefix(32), as: UTF8.self))
        }
        guard content[fileCount - 1] == UInt8(ascii: "\n"), content[fileCount] == 0 else {
            throw NodeKeyError.malformed(path: path)
        }
        let seed = try SecretBytes(count: NodeKey.seedByteCount) { seed in
            let digits = content[(line.count + 1)..<(fileCount - 1)]
            guard digits.allSatisfy({ (0x30...0x39).contains($0) || (0x61...0x66).contains($0) }) else {
                throw NodeKeyError.malformed(path: path)
            }
            var count = 0
            let result = UnsafeBufferPointer(rebasing: digits).withMemoryRebound(to: CChar.self) { text in
                text.baseAddress.map {
                    sodium_hex2bin(seed, NodeKey.seedByteCount, $0, text.count, nil, &count, nil)
                }
            }
            guard result == 0, count == NodeKey.seedByteCount else {
                throw NodeKeyError.malformed(path: path)
            }
        }
        return try NodeKey(seed: seed)
    }

    /// Generates a key and saves it at `path`, which must not exist. On success the file is durable; on
    /// failure no file is created.
    public static func create(at path: String) throws -> NodeKey {
        let key = try NodeKey.generate()
        let content = try SecretBytes(count: fileCount + 1) { buffer in
            for (index, byte) in version.utf8.enumerated() { buffer[index] = byte }
            buffer[version.utf8.count] = UInt8(ascii: "\n")
            key.withSeed { seed in
                // Writes hexCount digits and a terminating zero, which the final line feed then replaces.
                let digits = buffer + version.utf8.count + 1
                digits.withMemoryRebound(to: CChar.self, capacity: hexCount + 1) {
                    _ = sodium_bin2hex($0, hexCount + 1, seed, NodeKey.seedByteCount)
                }
            }
            buffer[fileCount - 1] = UInt8(ascii: "\n")
        }
        try content.withBytes { bytes in
            do throws(AtomicFile.Failure) {
                try AtomicFile.write(
                    UnsafeBufferPointer(start: bytes, count: fileCount), to: path, ifExists: .fail)
            } catch {
                if error.code == EEXIST { throw NodeKeyError.alreadyExists(path: path) }
                throw NodeKeyError.cannotWrite(path: path, reason: error.reason)
            }
        }
        return key
    }

    private static func text(_ code: Int32) -> String { String(cString: strerror(code)) }
}
