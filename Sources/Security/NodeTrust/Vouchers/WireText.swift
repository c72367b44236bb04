import Gossip
import Support

/// A binary value that JSON has as a string in base64url.
package struct WireText<Value: Hashable & Sendable>: Hashable, Sendable {
    package let value: Value

    package init(_ value: Value) { self.value = value }
}

/// A value with a binary encoding.
package protocol WireValue: Hashable, Sendable {
    init(from reader: inout WireReader) throws(WireError)
    var encoded: [UInt8] { get }
}

extension WireText: Codable where Value: WireValue {
    package init?(parsing text: String) {
        var reader = WireReader(Base64URL.decode(text) ?? [])
        guard let value = try? Value(from: &reader), reader.isAtEnd else { return nil }
        self.value = value
    }

    package var text: String { Base64URL.encode(value.encoded) }

    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        guard let parsed = WireText(parsing: try container.decode(String.self)) else {
            throw DecodingError.dataCorruptedError(in: container, debugDescription: "invalid \(Value.self)")
        }
        self = parsed
    }

    package func encode(to encoder: any Encoder) throws { try text.encode(to: encoder) }
}

extension KeyRotation: WireValue {}
extension MemberKey: WireValue {}
extension NodeCertificate: WireValue {}
extension RevocationList: WireValue {}
extension Voucher: WireValue {}

extension NodeID: WireValue {
    package var encoded: [UInt8] { bytes }
}

extension WireWriter {
    package mutating func writeList(_ values: [some WireValue]) {
        writeNumber(values.count)
        for value in values { write(value.encoded) }
    }
}

extension WireReader {
    package mutating func readList<Value: WireValue>(of _: Value.Type = Value.self, limit: Int)
        throws(WireError)
        -> [Value]
    {
        var values: [Value] = []
        for _ in 0..<(try readCount(limit: limit)) { values.append(try Value(from: &self)) }
        return values
    }
}
