/// The reason why a tar archive is invalid or ambiguous.
package struct TarError: Error, Equatable, CustomStringConvertible {
    package let offset: Int64
    package let reason: String

    package var description: String { "invalid tar archive at byte \(offset): \(reason)" }
}

/// The location of each file in a POSIX (pax or ustar) or GNU tar archive (POSIX.1-2017, "pax Interchange
/// Format"). Only headers are read; nothing is extracted.
///
/// A name that escapes the archive invalidates the whole archive. Links are recorded with their targets, and
/// `file` follows them only to files in the same archive.
package struct TarIndex: Sendable {
    static let maximumEntries = 1 << 18
    private static let maximumName = 4096
    private static let maximumExtension: Int64 = 1 << 20
    private static let block: Int64 = 512

    package enum Entry: Sendable, Equatable {
        /// The byte range of the file's contents.
        case file(Range<Int64>)
        /// A link to another path in the archive.
        case link(String)
    }

    package private(set) var entries: [String: Entry] = [:]

    package typealias Read = (_ offset: Int64, _ count: Int) throws -> [UInt8]

    /// Returns whether a file that begins with these 512 bytes is a tar archive.
    package static func isTar(_ bytes: [UInt8]) -> Bool {
        bytes.count >= Int(block) && Header.checksumIsRight(Array(bytes.prefix(Int(block))))
    }

    /// - Parameters:
    ///   - byteCount: the archive's length.
    ///   - read: returns exactly `count` bytes at an offset. The range is always within the archive.
    /// - Throws: `TarError`, or the errors of `read`.
    package init(byteCount: Int64, read: Read) throws {
        var offset: Int64 = 0
        var count = 0
        var extended = Extended()
        while byteCount - offset >= Self.block {
            let bytes = try read(offset, Int(Self.block))
            // An archive ends with two zero blocks, but the first already means that nothing follows.
            if bytes.allSatisfy({ $0 == 0 }) { return }
            func malformed(_ reason: String) -> TarError { TarError(offset: offset, reason: reason) }
            guard Header.checksumIsRight(bytes) else { throw malformed("header checksum mismatch") }
            guard let header = Header(bytes) else { throw malformed("invalid number in a header") }
            count += 1
            guard count <= Self.maximumEntries else { throw malformed("too many entries") }
            let start = offset + Self.block
            let size = extended.size ?? header.size
            guard size >= 0, size <= byteCount - start else {
                throw malformed(
                    "an entry of \(size) bytes extends past the end; the archive may be truncated")
            }
            func contents() throws -> [UInt8] {
                guard size <= Self.maximumExtension else { throw malformed("an extended header is too long") }
                return try read(start, Int(size))
            }
            switch header.kind {
            case "x":
                guard let found = Extended(records: try contents(), over: extended) else {
                    throw malformed("an extended header is corrupt")
                }
                extended = found
            case "g": break
            case "L": extended.path = Self.text(try contents())
            case "K": extended.link = Self.text(try contents())
            default:
                try addEntry(header, extended, start: start, size: size)
                extended = Extended()
            }
            offset = start + (size + Self.block - 1) / Self.block * Self.block
        }
        guard offset >= byteCount else { throw TarError(offset: offset, reason: "truncated header") }
    }

    private mutating func addEntry(_ header: Header, _ extended: Extended, start: Int64, size: Int64) throws {
        func malformed(_ reason: String) -> TarError { TarError(offset: start - Self.block, reason: reason) }
        let name = extended.path ?? header.name
        switch header.kind {
        case "0", "\0", "7":
            guard let path = Self.path(name) else { throw malformed("a file has a forbidden name") }
            entries[path] = .file(start..<start + size)
        case "1", "2":
            guard let path = Self.path(name) else { throw malformed("a link has a forbidden name") }
            let target = extended.link ?? header.link
            // A symbolic link is relative to its own directory, and a hard link to the archive's root.
            let folder =
                header.kind == "2" ? path.pathElements.dropLast().joined(separator: "/") + "/" : ""
            // Ignore a link that escapes the archive.
            if target.utf8.first == UInt8(ascii: "/") { return }
            if let found = Self.resolved(folder + target) { entries[path] = .link(found) }
        default: return
        }
    }

    /// Returns the byte range of `path`, following links within the archive.
    package func file(_ path: String) -> Range<Int64>? {
        var path = path
        for _ in 0..<8 {
            switch entries[path] {
            case .file(let range): return range
            case .link(let target): path = target
            case nil: return nil
            }
        }
        return nil
    }

    /// Returns the name without a leading `./`, or nil if it is invalid or escapes the archive.
    private static func path(_ name: String) -> String? {
        guard !name.isEmpty, name.utf8.count <= maximumName, name.utf8.first != UInt8(ascii: "/"),
            !name.utf8.contains(0)
        else {
            return nil
        }
        let parts = name.pathElements.filter { !$0.isEmpty && $0 != "." }
        guard !parts.isEmpty, !parts.contains("..") else { return nil }
        return parts.joined(separator: "/")
    }

    /// Resolves the `..` components of a path. Returns nil if the path escapes the archive.
    private static func resolved(_ path: String) -> String? {
        var parts: [Substring] = []
        for part in path.pathElements where !part.isEmpty && part != "." {
            if part == ".." {
                guard parts.popLast() != nil else { return nil }
            } else {
                parts.append(part)
            }
        }
        return parts.isEmpty ? nil : parts.joined(separator: "/")
    }

    fileprivate static func text(_ bytes: some Collection<UInt8>) -> String {
        String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
    }
}

/// One header block.
private struct Header {
    let name: String
    let link: String
    let size: Int64
    let kind: Character

    /// Returns nil if the size field is not a number.
    init?(_ bytes: [UInt8]) {
        func text(_ range: Range<Int>) -> String { TarIndex.text(bytes[range]) }
        guard let size = Self.number(bytes[124..<136]) else { return nil }
        self.size = size
        kind = Character(Unicode.Scalar(bytes[156]))
        link = text(157..<257)
        let isPOSIX = bytes[257..<263].elementsEqual("ustar\0".utf8)
        let prefix = isPOSIX ? text(345..<500) : ""
        name = prefix.isEmpty ? text(0..<100) : "\(prefix)/\(text(0..<100))"
    }

    static func checksumIsRight(_ bytes: [UInt8]) -> Bool {
        guard let stated = number(bytes[148..<156]) else { return false }
        var sum: Int64 = 0
        for (index, byte) in bytes.enumerated() { sum += (148..<156).contains(index) ? 0x20 : Int64(byte) }
        return sum == stated
    }

    /// Parses an octal number padded with spaces and zero bytes, or GNU's binary form for large numbers.
    static func number(_ field: ArraySlice<UInt8>) -> Int64? {
        if let first = field.first, first & 0x80 != 0 {
            guard first == 0x80 else { return nil }
            var value: Int64 = 0
            for byte in field.dropFirst() {
                guard value < 1 << 54 else { return nil }
                value = value << 8 | Int64(byte)
            }
            return value
        }
        let digits = field.drop { $0 == 0x20 }.prefix { (0x30...0x37).contains($0) }
        let rest = field.drop { $0 == 0x20 }.dropFirst(digits.count)
        guard rest.allSatisfy({ $0 == 0x20 || $0 == 0 }) else { return nil }
        return digits.isEmpty ? 0 : Int64(String(decoding: digits, as: UTF8.self), radix: 8)
    }
}

/// The overrides that extended headers set for the next entry.
private struct Extended {
    var path: String?
    var link: String?
    var size: Int64?

    init() {}

    /// Parses pax records of the form `<length> <key>=<value>\n`. Returns nil if they are corrupt.
    init?(records: [UInt8], over before: Extended) {
        self = before
        var rest = records[...]
        while !rest.isEmpty {
            guard let space = rest.firstIndex(of: 0x20),
                let length = Int(String(decoding: rest[..<space], as: UTF8.self)),
                length > space - rest.startIndex + 1, length <= rest.count
            else { return nil }
            let record = rest[(space + 1)..<(rest.startIndex + length)]
            rest = rest[(rest.startIndex + length)...]
            guard record.last == 0x0a, let equals = record.firstIndex(of: UInt8(ascii: "=")) else {
                return nil
            }
            let value = String(decoding: record[(equals + 1)...].dropLast(), as: UTF8.self)
            switch String(decoding: record[..<equals], as: UTF8.self) {
            case "path": path = value
            case "linkpath": link = value
            case "size":
                guard let number = Int64(value), number >= 0 else { return nil }
                size = number
            case let key where key.hasPrefix("GNU.sparse."):
                // The stored bytes of a sparse file are not its contents.
                return nil
            default: continue
            }
        }
    }
}
