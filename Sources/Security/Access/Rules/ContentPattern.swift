import GoModule
import Support

/// The content to which a rule applies: `go/<pattern>` for modules, `oci/<pattern>` for repositories, `*` for
/// both.
///
/// The pattern has GOPRIVATE syntax and is matched against a module path or `<registry>/<repository>`. It
/// covers the path that it names and everything below. `*` matches any characters within one element, and
/// `re:<expression>` is a regular expression over the whole path. Registries have their canonical names, such
/// as `docker.io`.
public struct ContentPattern: Hashable, Sendable, CustomStringConvertible {
    enum Form: Hashable, Sendable {
        case everything
        /// A nil pattern matches all modules or repositories.
        case modules(PathPattern?)
        case repositories(PathPattern?)
    }

    /// The pattern as it was written.
    public let text: String
    let form: Form

    /// `*`
    static let everything = ContentPattern()

    private init() { (text, form) = ("*", .everything) }

    /// - Throws: `ContentPatternError` with the reason and the expected form.
    public init(_ text: String) throws(ContentPatternError) {
        self.text = text
        if text == "*" {
            form = .everything
            return
        }
        let slash = text.firstIndex(of: "/")
        let kind = text[..<(slash ?? text.endIndex)]
        let rest = slash.map { String(text[text.index(after: $0)...]) } ?? ""
        do throws(PatternSyntaxError) {
            switch kind {
            case "go": form = .modules(try Self.pattern(rest))
            case "oci":
                guard rest.hasPrefix("re:") || rest == rest.lowercased() else {
                    throw PatternSyntaxError("registry and repository names must be lower case")
                }
                form = .repositories(try Self.pattern(rest))
            default:
                throw PatternSyntaxError("it must begin with go/ or oci/, or be * for everything")
            }
        } catch {
            throw ContentPatternError(pattern: text, reason: error.reason)
        }
    }

    private static func pattern(_ text: String) throws(PatternSyntaxError) -> PathPattern? {
        text.isEmpty ? nil : try PathPattern(text)
    }

    /// Whether it matches all images, all modules, or both.
    var isBlanket: Bool { ["*", "oci", "oci/", "oci/*", "go", "go/", "go/*"].contains(text) }

    package func matches(_ resource: AccessResource) -> Bool {
        switch (form, resource) {
        case (.everything, _): true
        case (.modules(let pattern), .module(let path)): pattern?.matches(path.text) ?? true
        case (.repositories(let pattern), .repository(let name)): pattern?.matches(name.description) ?? true
        default: false
        }
    }

    /// Returns how much of a registry's content the pattern covers.
    /// - Parameter location: the registry's name as a path.
    func coverage(ofRegistry location: PathPattern) -> PatternCoverage {
        switch form {
        case .everything, .repositories(nil): .whole
        case .repositories(let pattern?): pattern.coverage(of: location)
        case .modules: .none
        }
    }

    /// Returns how much of the set that a module pattern matches this pattern covers.
    func coverage(of modules: ModulePattern) -> PatternCoverage {
        switch form {
        case .everything, .modules(nil): .whole
        case .modules(let pattern?): pattern.coverage(of: modules.pattern)
        case .repositories: .none
        }
    }

    public var description: String { text }
}

/// An invalid content pattern.
public struct ContentPatternError: Error, Equatable, CustomStringConvertible {
    public let pattern: String
    public let reason: String

    public var description: String { "\(QuotedText(pattern)) is not a valid content pattern: \(reason)" }
}
