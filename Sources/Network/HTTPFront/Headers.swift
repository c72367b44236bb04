import Support

/// An ordered list of header fields with case-insensitive names (RFC 9110 section 5).
///
/// The fields are stored in wire format (`Name: value\r\n`), along with the offsets of each name and value.
/// Parsing or sending a head therefore costs one copy, and prebuilt response headers need no serialization.
public struct Headers: Sendable {
    struct Field: Sendable {
        var nameStart: UInt32
        var nameEnd: UInt32
        var valueStart: UInt32
        var valueEnd: UInt32
    }

    /// Whole field lines, each ending in CRLF.
    private(set) var wire: [UInt8] = []
    private(set) var fields: [Field] = []
    /// Which of the names that the server itself looks at are present.
    private(set) var known: KnownFields = []

    public init() {}

    /// Wraps lines that the parser has validated. `fields` contains offsets into `wire`.
    init(wire: [UInt8], fields: [Field], known: KnownFields) {
        self.wire = wire
        self.fields = fields
        self.known = known
    }

    public var count: Int { fields.count }
    public var isEmpty: Bool { fields.isEmpty }

    /// All values of `name`, repeated lines joined with ", " (RFC 9110 section 5.3); nil when absent.
    /// Setting replaces every line of that name by one; setting nil removes them.
    public subscript(name: String) -> String? {
        get {
            var joined: String?
            for field in fields where matches(field, name.utf8) {
                let value = text(field.valueStart, field.valueEnd)
                joined = joined.map { $0 + ", " + value } ?? value
            }
            return joined
        }
        set {
            remove(name)
            if let newValue { add(name, newValue) }
        }
    }

    /// The value of every line of `name`, in order.
    public func values(_ name: String) -> [String] {
        fields.lazy.filter { matches($0, name.utf8) }.map { text($0.valueStart, $0.valueEnd) }
    }

    public func contains(_ name: String) -> Bool {
        fields.contains { matches($0, name.utf8) }
    }

    /// Returns whether a line of `name` has a value with this prefix. It does not allocate.
    package func hasValue(_ name: String, startingWith prefix: String) -> Bool {
        fields.contains {
            matches($0, name.utf8) && wire[Int($0.valueStart)..<Int($0.valueEnd)].starts(with: prefix.utf8)
        }
    }

    /// Appends one line. Control characters, and any non-token characters in the name, are replaced so that
    /// forwarded text cannot inject another field.
    public mutating func add(_ name: String, _ value: String) {
        var field = Field(nameStart: UInt32(wire.count), nameEnd: 0, valueStart: 0, valueEnd: 0)
        if wire.isEmpty { wire.reserveCapacity(256) }
        if name.utf8.allSatisfy(ByteClass.isToken) {
            wire += name.utf8
        } else {
            for byte in name.utf8 { wire.append(ByteClass.isToken(byte) ? byte : UInt8(ascii: "-")) }
        }
        field.nameEnd = UInt32(wire.count)
        wire.append(UInt8(ascii: ":"))
        wire.append(UInt8(ascii: " "))
        field.valueStart = UInt32(wire.count)
        if value.utf8.allSatisfy(ByteClass.isFieldValue) {
            wire += value.utf8
        } else {
            for byte in value.utf8 { wire.append(ByteClass.isFieldValue(byte) ? byte : UInt8(ascii: " ")) }
        }
        field.valueEnd = UInt32(wire.count)
        wire.append(UInt8(ascii: "\r"))
        wire.append(UInt8(ascii: "\n"))
        fields.append(field)
        known.insert(KnownFields(name: wire[Int(field.nameStart)..<Int(field.nameEnd)]))
    }

    /// Returns a copy whose ETag is `digest`. Most content responses differ only in this value, so it is
    /// overwritten in place if the last line is an ETag of the same length.
    public func tagged(by digest: Digest) -> Headers {
        var headers = self
        guard let last = fields.last, matches(last, "ETag".utf8),
            Int(last.valueEnd - last.valueStart) == digest.bytes.count * 2 + 2
        else {
            headers["ETag"] = "\"\(digest.hex)\""
            return headers
        }
        headers.wire.withUnsafeMutableBytes {
            Hex.write(
                digest.bytes, to: .init(rebasing: $0[Int(last.valueStart) + 1..<Int(last.valueEnd) - 1]))
        }
        return headers
    }

    /// Removes every line of `name`.
    public mutating func remove(_ name: String) {
        guard contains(name) else { return }
        var kept = Headers()
        for field in fields where !matches(field, name.utf8) {
            kept.add(text(field.nameStart, field.nameEnd), text(field.valueStart, field.valueEnd))
        }
        self = kept
    }

    private func text(_ start: UInt32, _ end: UInt32) -> String {
        String(decoding: wire[Int(start)..<Int(end)], as: UTF8.self)
    }

    private func matches(_ field: Field, _ name: String.UTF8View) -> Bool {
        guard Int(field.nameEnd - field.nameStart) == name.count else { return false }
        var at = Int(field.nameStart)
        for byte in name {
            guard ASCII.lowercased(wire[at]) == ASCII.lowercased(byte) else { return false }
            at += 1
        }
        return true
    }
}

extension Headers: ExpressibleByDictionaryLiteral {
    public init(dictionaryLiteral elements: (String, String)...) {
        for (name, value) in elements { add(name, value) }
    }
}

extension Headers: Sequence {
    /// The lines as (name, value), in order.
    public func makeIterator() -> AnyIterator<(name: String, value: String)> {
        var index = 0
        return AnyIterator {
            guard index < fields.count else { return nil }
            defer { index += 1 }
            let field = fields[index]
            return (text(field.nameStart, field.nameEnd), text(field.valueStart, field.valueEnd))
        }
    }
}

extension Headers: Equatable {
    /// Headers are equal if they have the same lines in the same order, ignoring the case of names.
    public static func == (a: Headers, b: Headers) -> Bool {
        a.count == b.count
            && zip(a, b).allSatisfy { $0.name.lowercased() == $1.name.lowercased() && $0.value == $1.value }
    }
}

extension Headers: CustomStringConvertible {
    public var description: String { String(decoding: wire, as: UTF8.self) }
}
