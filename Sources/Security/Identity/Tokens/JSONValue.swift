import Support

/// Any JSON value.
enum JSONValue: Decodable, Sendable {
    case text(String)
    case number(Double)
    case flag(Bool)
    case list([JSONValue])
    case object([String: JSONValue])
    case null

    static func object(parsing bytes: [UInt8]) -> [String: JSONValue]? {
        try? JSONCoding.decode([String: JSONValue].self, from: bytes)
    }

    init(from decoder: any Decoder) throws {
        let value = try decoder.singleValueContainer()
        // Deeper values are of no use, and each level is tried as every type.
        self =
            if decoder.codingPath.count > 6 || value.decodeNil() {
                .null
            } else if let text = try? value.decode(String.self) {
                .text(text)
            } else if let number = try? value.decode(Double.self) {
                .number(number)
            } else if let flag = try? value.decode(Bool.self) {
                .flag(flag)
            } else if let list = try? value.decode([JSONValue].self) { .list(list) } else {
                .object(try value.decode([String: JSONValue].self))
            }
    }

    var text: String? { if case .text(let text) = self { text } else { nil } }
    var number: Double? { if case .number(let number) = self { number } else { nil } }

    /// The value, or the items of a list, as text.
    var texts: [String] {
        switch self {
        case .text(let text): [text]
        case .number(let number): [Int64(exactly: number).map(String.init) ?? "\(number)"]
        case .flag(let flag): ["\(flag)"]
        case .list(let items): items.flatMap(\.texts)
        case .object, .null: []
        }
    }
}
