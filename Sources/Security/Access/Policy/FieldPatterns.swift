import Support

/// The patterns for one field of a policy rule, of which at least one must match. A pattern with a leading
/// `!` excludes the texts that it matches. If all patterns are negated, every other text matches.
struct FieldPatterns: Hashable, Sendable {
    /// The glob syntax: `PathPattern` or `TextPattern`.
    enum Kind: Hashable, Sendable {
        case path, text
    }

    private enum Matcher: TextMatcher {
        case path(PathPattern)
        case text(TextPattern)

        init(_ text: String, _ kind: Kind) throws(PatternSyntaxError) {
            // Regular expressions work the same way for both kinds.
            if kind == .path || text.hasPrefix("re:") {
                self = .path(try PathPattern(text))
            } else {
                guard !text.isEmpty, text.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
                    throw PatternSyntaxError("it is empty or contains invalid characters")
                }
                self = .text(TextPattern(text))
            }
        }

        var beginning: [UInt8] {
            switch self {
            case .path(let pattern): pattern.beginning
            case .text(let pattern): pattern.beginning
            }
        }

        var isExpression: Bool { if case .path(let pattern) = self { pattern.isExpression } else { false } }

        func matches(_ text: String) -> Bool {
            switch self {
            case .path(let pattern): pattern.matches(text)
            case .text(let pattern): pattern.matches(text)
            }
        }
    }

    private let wanted: PatternList<Matcher>
    private let unwanted: PatternList<Matcher>

    /// - Throws: `PolicyPatternError` with the invalid pattern and the reason.
    init(_ texts: [String], _ kind: Kind) throws(PolicyPatternError) {
        var (wanted, unwanted): ([Matcher], [Matcher]) = ([], [])
        for text in texts {
            do throws(PatternSyntaxError) {
                if text.hasPrefix("!") {
                    unwanted.append(try Matcher(String(text.dropFirst()), kind))
                } else {
                    wanted.append(try Matcher(text, kind))
                }
            } catch {
                throw PolicyPatternError(pattern: text, reason: error.reason)
            }
        }
        (self.wanted, self.unwanted) = (PatternList(wanted), PatternList(unwanted))
    }

    /// Every matching text starts with one of these prefixes.
    var beginnings: [[UInt8]] { wanted.isEmpty ? [[]] : wanted.patterns.map(\.beginning) }

    /// Whether any pattern is a regular expression, which may be slow to match.
    var hasExpressions: Bool {
        wanted.patterns.contains(where: \.isExpression) || unwanted.patterns.contains(where: \.isExpression)
    }

    func matches(_ text: String) -> Bool {
        !unwanted.matches(text) && (wanted.isEmpty || wanted.matches(text))
    }
}

/// An invalid pattern in a policy rule.
public struct PolicyPatternError: Error, Equatable, CustomStringConvertible {
    public let pattern: String
    public let reason: String

    public var description: String {
        "\(QuotedText(pattern)) is not a valid pattern: \(reason); use a glob such as \"1.*\" or \"re:<expression>\","
            + " with a leading ! to negate it"
    }
}
