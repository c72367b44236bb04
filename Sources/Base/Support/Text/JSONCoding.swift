import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder
import class FoundationEssentials.JSONEncoder

/// Converts between `Codable` values and JSON bytes.
package enum JSONCoding {
    /// A key for objects whose field names are not known in advance.
    package struct Key: CodingKey {
        package let stringValue: String
        package var intValue: Int? { nil }

        package init(stringValue: String) { self.stringValue = stringValue }
        package init?(intValue: Int) { nil }
    }

    /// Sorts the keys, so that the bytes can be hashed and signed, and does not escape slashes.
    package static func encode(_ value: some Encodable) throws -> [UInt8] {
        Array(try JSONEncoder(formatting: [.sortedKeys, .withoutEscapingSlashes]).encode(value))
    }

    package static func decode<Value: Decodable>(_: Value.Type, from bytes: some Sequence<UInt8>) throws
        -> Value
    {
        try JSONDecoder().decode(Value.self, from: Data(bytes))
    }
}
