import HTTPFront
import Support

/// The requested page of a sorted list (OCI distribution specification 1.1, "Content Discovery").
package struct Pagination: Sendable, Equatable {
    /// The maximum number of entries, or nil for all.
    package var count: Int?
    /// The page starts after this entry, which need not be in the list.
    package var last: String?

    package init(count: Int? = nil, last: String? = nil) {
        self.count = count
        self.last = last
    }

    /// Reads `n` and `last`.
    init(_ fields: [String: String]) throws(RegistryError) {
        last = fields["last"]
        guard let text = fields["n"] else { return }
        guard let number = DecimalNumber.parse(text.utf8, saturating: true) else {
            throw RegistryError(
                .badRequest, .paginationNumberInvalid,
                "invalid query parameter n \(QuotedText(text)): expected a number of entries")
        }
        count = Int(clamping: number)
    }

    /// Returns the `Link` header value for the page that follows `entry`.
    package func link(path: String, after entry: String, namespace: String?) -> String {
        var query = "n=\(count ?? 0)&last=\(PercentEncoding.encodeQuery(entry))"
        if let namespace { query += "&ns=\(PercentEncoding.encodeQuery(namespace))" }
        return "<\(path)?\(query)>; rel=\"next\""
    }
}
