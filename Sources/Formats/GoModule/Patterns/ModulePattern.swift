import Support

/// The reason why a configured pattern is invalid.
public struct ModulePatternError: Error, Equatable, CustomStringConvertible {
    public let pattern: String
    public let reason: String

    public var description: String { "\(QuotedText(pattern)) is not a valid module path pattern: \(reason)" }
}

/// A pattern that matches module paths. It is either a glob as in GOPRIVATE, which also matches all paths
/// below a match, or `re:<expression>`, a regular expression that must match the whole path.
public struct ModulePattern: Hashable, Sendable, CustomStringConvertible {
    package let pattern: PathPattern

    /// - Throws: `ModulePatternError` naming the pattern and what is wrong with it.
    public init(_ text: String) throws(ModulePatternError) {
        do {
            pattern = try PathPattern(text)
        } catch {
            throw ModulePatternError(pattern: text, reason: error.reason)
        }
    }

    fileprivate init(_ pattern: PathPattern) { self.pattern = pattern }

    /// The pattern as it was written.
    public var text: String { pattern.text }

    public func matches(_ path: ModulePath) -> Bool { pattern.matches(path.text) }

    public var description: String { text }
}

/// A list of patterns that matches a path if any of them does.
public struct ModulePatterns: Hashable, Sendable {
    private let list: PatternList<PathPattern>

    public var patterns: [ModulePattern] { list.patterns.map { ModulePattern($0) } }

    public init(_ patterns: [ModulePattern] = []) { list = PatternList(patterns.map(\.pattern)) }

    /// - Throws: `ModulePatternError` for the first invalid pattern.
    public init(_ texts: [String]) throws(ModulePatternError) {
        var patterns: [ModulePattern] = []
        for text in texts { patterns.append(try ModulePattern(text)) }
        self.init(patterns)
    }

    /// The globs of a comma-separated list such as the value of GOPRIVATE. Empty and malformed ones are left
    /// out, as the go command does.
    public init(commaSeparated list: String) {
        self.init(
            list.split(separator: ",").compactMap { text in
                text.hasPrefix("re:") ? nil : try? ModulePattern(String(text))
            })
    }

    public var isEmpty: Bool { list.isEmpty }

    public func firstMatch(_ path: ModulePath) -> ModulePattern? {
        list.firstMatch(path.text).map { ModulePattern($0) }
    }

    public func matches(_ path: ModulePath) -> Bool { firstMatch(path) != nil }
}
