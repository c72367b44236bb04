import Support

/// The fields of a request's query.
package struct QueryFields: Sendable {
    private let fields: [(name: String, value: String)]

    /// - Parameter isForm: Whether the query is form-encoded, with `+` for a space.
    package init(_ query: String?, isForm: Bool = false) {
        let text = isForm ? query?.replacing("+", with: " ") : query
        fields = (text ?? "").split(separator: "&").map { (field: Substring) -> (String, String) in
            let parts = field.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            let value = parts.count == 2 ? String(parts[1]) : ""
            return (
                String(parts[0]),
                PercentEncoding.decode(value).flatMap { String(validating: $0, as: UTF8.self) } ?? value
            )
        }
    }

    package func values(_ name: String) -> [String] { fields.filter { $0.name == name }.map(\.value) }
}
