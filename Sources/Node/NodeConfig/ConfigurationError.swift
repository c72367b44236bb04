import Problems

/// All errors in a configuration, sorted by line.
package struct ConfigurationError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The path of the file as the user specified it; nil if there is no file.
    package var file: String?
    package var issues: [ConfigurationIssue]
    /// The valid part of the `[access]` section; nil if the document is not valid TOML.
    package var access: AccessSection?
    /// Set if a node can run despite the error, and then has this problem.
    package private(set) var problem: Problem?

    package init(file: String? = nil, issues: [ConfigurationIssue], access: AccessSection? = nil) {
        self.file = file
        self.issues = issues
        self.access = access
    }

    init(_ problem: Problem) {
        issues = [ConfigurationIssue(.document, key: "", problem.description)]
        self.problem = problem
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
