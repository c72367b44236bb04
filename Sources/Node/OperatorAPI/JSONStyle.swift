import FoundationEssentials
import Support

/// The way a route writes and reads JSON.
package struct JSONStyle: Sendable {
    /// The keys are those of the Swift type.
    package static let plain = JSONStyle()
    /// Sorted keys in snake case. New routes use this style.
    package static let snakeCase = JSONStyle(
        formatting: [.sortedKeys, .withoutEscapingSlashes], convertsKeys: true)
    /// Indented and sorted, with dates in ISO 8601.
    package static let readable = JSONStyle(
        formatting: [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes], hasTextDates: true)

    private var formatting: JSONEncoder.OutputFormatting = []
    private var convertsKeys = false
    private var hasTextDates = false
    private var endsWithNewline = false

    private init(
        formatting: JSONEncoder.OutputFormatting = [], convertsKeys: Bool = false, hasTextDates: Bool = false
    ) {
        self.formatting = formatting
        self.convertsKeys = convertsKeys
        self.hasTextDates = hasTextDates
    }

    package var withNewline: JSONStyle {
        var style = self
        style.endsWithNewline = true
        return style
    }

    package var indented: JSONStyle {
        var style = self
        style.formatting.insert(.prettyPrinted)
        return style
    }

    package func encode(_ value: some Encodable) throws -> [UInt8] {
        let encoder = JSONEncoder(formatting: formatting)
        if convertsKeys { encoder.keyEncodingStrategy = .convertToSnakeCase }
        if hasTextDates { encoder.dateEncodingStrategy = .iso8601 }
        return Array(try encoder.encode(value)) + (endsWithNewline ? [UInt8(ascii: "\n")] : [])
    }

    package func decode<Value: Decodable>(_: Value.Type, from bytes: [UInt8]) throws -> Value {
        let decoder = JSONDecoder()
        if convertsKeys { decoder.keyDecodingStrategy = .convertFromSnakeCase }
        if hasTextDates { decoder.dateDecodingStrategy = .iso8601 }
        return try decoder.decode(Value.self, from: Data(bytes))
    }
}
