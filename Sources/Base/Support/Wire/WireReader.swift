/// An error in decoding a message from another node.
package enum WireError: Error, Equatable, CustomStringConvertible {
    /// The message ends in the middle of a value.
    case truncated
    /// A number or length exceeds the format's limit.
    case tooLarge(UInt64, limit: UInt64)
    /// A value is invalid. The string describes the field.
    case malformed(String)
    /// Extra bytes follow the end of the message.
    case trailing(Int)

    package var description: String {
        switch self {
        case .truncated: "the message is truncated"
        case .tooLarge(let found, let limit): "length \(found) exceeds the limit of \(limit)"
        case .malformed(let what): "malformed: \(what)"
        case .trailing(let count): "trailing bytes after the end of the message: \(count)"
        }
    }
}

/// Decodes values sequentially from the bytes of a message. See Sources/Gossip/wire-formats.md.
///
/// It allocates nothing for a declared length until the bytes are known to be present. After an error, the
/// position is undefined and the reader must not be used.
package struct WireReader: Sendable {
    private let bytes: ArraySlice<UInt8>
    private var position: Int

    package init(_ bytes: ArraySlice<UInt8>) {
        self.bytes = bytes
        position = bytes.startIndex
    }

    package init(_ bytes: [UInt8]) { self.init(bytes[...]) }

    /// The number of unread bytes.
    package var remaining: Int { bytes.endIndex - position }
    package var isAtEnd: Bool { position == bytes.endIndex }
    /// The unread bytes.
    package var rest: ArraySlice<UInt8> { bytes[position...] }

    package mutating func read<Number: FixedWidthInteger>(
        _ type: Number.Type = Number.self
    ) throws(WireError) -> Number {
        let slice = try readBytes(MemoryLayout<Number>.size)
        var value: Number = 0
        for byte in slice.reversed() {
            value = Number(truncatingIfNeeded: UInt64(truncatingIfNeeded: value) << 8 | UInt64(byte))
        }
        return value
    }

    package mutating func readBytes(_ count: Int) throws(WireError) -> ArraySlice<UInt8> {
        guard count >= 0, count <= remaining else { throw .truncated }
        defer { position += count }
        return bytes[position..<position + count]
    }

    /// Reads an unsigned LEB128 in its shortest form, with a value of at most `limit`.
    package mutating func readNumber(limit: UInt64 = .max) throws(WireError) -> UInt64 {
        let value: UInt64
        do { value = try Varint.read(from: bytes, at: &position, bits: 64) } catch {
            switch error {
            case .truncated: throw .truncated
            case .overflow:
                throw .malformed("the message is corrupt: a variable-length integer overflows 64 bits")
            case .notShortest:
                throw .malformed(
                    "the message is corrupt: a variable-length integer is not in its shortest form")
            }
        }
        guard value <= limit else { throw .tooLarge(value, limit: limit) }
        return value
    }

    /// Reads a count or length of at most `limit`.
    package mutating func readCount(limit: Int) throws(WireError) -> Int {
        Int(try readNumber(limit: UInt64(limit)))
    }

    /// Reads a length-prefixed byte string of at most `limit` bytes.
    package mutating func readBlock(limit: Int) throws(WireError) -> ArraySlice<UInt8> {
        try readBytes(try readCount(limit: limit))
    }

    /// Reads a length-prefixed UTF-8 string of at most `limit` bytes.
    package mutating func readText(limit: Int) throws(WireError) -> String {
        let raw = try readBlock(limit: limit)
        guard let text = String(validating: raw, as: UTF8.self) else {
            throw .malformed("string is not valid UTF-8")
        }
        return text
    }

    /// - Throws: `WireError.trailing` unless everything was read.
    package func expectEnd() throws(WireError) {
        guard isAtEnd else { throw .trailing(remaining) }
    }
}
