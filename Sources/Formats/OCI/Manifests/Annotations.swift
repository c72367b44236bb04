import Support

/// The annotations of a manifest or descriptor, stored as JSON text because a dictionary of many small
/// entries would take twenty times their size. Entries with non-string values are omitted.
public struct Annotations: Hashable, Sendable, ExpressibleByDictionaryLiteral {
    /// A JSON object without whitespace; empty when there are no entries.
    package private(set) var json: [UInt8] = []

    public init(dictionaryLiteral entries: (String, String)...) {
        if !entries.isEmpty { json = RegistryJSON.encode(Dictionary(entries) { $1 }) }
    }

    init(_ value: inout JSONScanner) {
        var json: [UInt8] = []
        value.members { key, value in
            guard let text = value.rawString(), value.isValidString(key), value.isValidString(text) else {
                return
            }
            json.append(UInt8(ascii: json.isEmpty ? "{" : ","))
            json.append(contentsOf: value.quoted(key))
            json.append(UInt8(ascii: ":"))
            json.append(contentsOf: value.quoted(text))
        }
        if !json.isEmpty { json.append(UInt8(ascii: "}")) }
        self.json = json
    }

    public var isEmpty: Bool { json.isEmpty }

    /// Looks up an annotation in time linear in the size of all entries.
    public subscript(name: String) -> String? {
        if isEmpty { return nil }
        return json.withUnsafeBufferPointer { text in
            var (scanner, found) = (JSONScanner(text), String?.none)
            scanner.object { key, value in if key == name { found = value.string() } }
            return found
        }
    }
}
