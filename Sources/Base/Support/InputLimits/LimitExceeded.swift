/// The refusal of a document that is too deep or too long. The description names the limit.
package struct LimitExceeded: Error, Equatable, CustomStringConvertible {
    package let description: String
    /// Counted from 1. Nil for JSON, whose requests have one line.
    package var line: Int?
}
