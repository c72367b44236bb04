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
    /// The drop-in file or the site's layer that has the setting; nil for the main file.
    package var dropIn: String?
    /// The full key as the user wrote it, such as `store.capacity`; empty for a syntax error.
    package var key: String
    /// The problem and its remedy.
    package var message: String

    package init(_ source: Source, key: String, _ message: String) {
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
