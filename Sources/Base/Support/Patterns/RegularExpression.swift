/// A regular expression that must match a whole string.
///
/// The syntax is that of Swift's `Regex`, but matching never backtracks exponentially. Its time is bounded by
/// the lengths of the string and the expression, so a crafted name cannot tie up a thread. Backreferences
/// cannot be matched this way and are rejected.
package struct RegularExpression: Sendable {
    /// The longest expression accepted, in bytes.
    package static let maximumByteCount = 512

    private let steps: ExpressionSteps

    init(_ text: some StringProtocol) throws(PatternSyntaxError) {
        guard !text.isEmpty else { throw PatternSyntaxError("it is empty") }
        guard text.utf8.count <= Self.maximumByteCount else {
            throw PatternSyntaxError("it is longer than \(Self.maximumByteCount) bytes")
        }
        // `Regex` reports syntax errors here, because the parser assumes valid input.
        do { _ = try Regex(String(text)) } catch { throw PatternSyntaxError("\(error)") }
        var parser = ExpressionParser(text)
        steps = try ExpressionSteps(try parser.parse())
    }

    /// The literal prefix of every match, as far as it is easy to determine.
    package var beginning: [UInt8] { steps.beginning }

    /// - Parameter text: Visible ASCII, as in the names of modules, images and versions.
    package func matches(_ text: String) -> Bool { steps.matches(text) }
}
