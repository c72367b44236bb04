/// Escapes text inside HTTP header values. Line breaks are handled by `Headers.add`.
package enum HeaderText {
    /// Returns a quoted string (RFC 9110, section 5.6.4) without escapes, which some clients do not support.
    /// Backslashes are dropped, and double quotes become single quotes.
    /// - Parameter limit: The maximum number of Unicode scalars kept from `text`.
    package static func quoted(_ text: String, limit: Int) -> String {
        var quoted = "\""
        for scalar in text.unicodeScalars.prefix(limit) where scalar != "\\" {
            quoted.unicodeScalars.append(scalar == "\"" ? "'" : scalar)
        }
        return quoted + "\""
    }
}
