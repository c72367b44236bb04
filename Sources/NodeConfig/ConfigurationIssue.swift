import Support

/// An error or warning about a configuration, with its location, key and remedy.
package struct ConfigurationIssue: Error, Equatable, Sendable, CustomStringConvertible {
    /// Where a setting was read from.
    package enum Source: Equatable, Sendable {
        /// A line of the document, counted from 1.
        case line(Int)
        /// An environment variable.
        case environment(String)
        /// The document as a whole.
        case document
    }

    package var source: Source
    /// The drop-in file that the line is in; nil for the main file.
    package var dropIn: String?
    /// The full key as the user wrote it, such as `store.capacity`; empty for a syntax error.
    package var key: String
    /// The problem and its remedy.
    package var message: String

    init(_ source: Source, key: String, _ message: String) {
        self.source = source
        self.key = key
        self.message = TextDecoding.visible(message)
    }

    package var description: String {
        let subject = key.isEmpty ? message : "\(key): \(message)"
        return switch source {
        case .line(let line): "line \(line): \(subject)"
        case .environment(let name): "\(name) in the environment: \(subject)"
        case .document: subject
        }
    }
}

/// All errors in a configuration, sorted by line.
package struct ConfigurationError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The path of the file as the user specified it; nil if there is no file.
    package var file: String?
    package var issues: [ConfigurationIssue]
    /// The valid part of the `[access]` section; nil if the document is not valid TOML.
    package var access: AccessSection?

    package init(file: String? = nil, issues: [ConfigurationIssue], access: AccessSection? = nil) {
        self.file = file
        self.issues = issues
        self.access = access
    }

    package var description: String { lines.joined(separator: "\n") }

    /// One line of text per issue.
    package var lines: [String] {
        issues.map { issue in
            guard let file = issue.dropIn ?? file else { return issue.description }
            return switch issue.source {
            case .line(let line):
                "\(file):\(line): \(issue.key.isEmpty ? "" : issue.key + ": ")\(issue.message)"
            case .environment: issue.description
            case .document: "\(file): \(issue.description)"
            }
        }
    }
}
