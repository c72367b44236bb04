import Support

/// What an operator asks the nodes of a site (docs/sites.md#remote-diagnostics).
package struct DiagnosticQuery: Codable, Sendable, Equatable {
    package enum Verb: String, Codable, Sendable { case doctor, logs }

    package static let defaultLines = 100
    package static let lineLimit = 2000

    package var verb: Verb
    package var site: String
    /// The name or key of the only node to ask.
    package var node: String?
    /// For `doctor`: whether to skip the upstream checks.
    package var offline: Bool?
    /// For `logs`: the number of most recent lines, their maximum age, and their minimum level.
    package var lines: Int?
    package var sinceSeconds: Int?
    package var level: LogLine.Level?

    package init(_ verb: Verb, site: String) {
        self.verb = verb
        self.site = site
    }

    /// - Throws: `CommandFailure.usage` for a value that is out of range.
    package func validate() throws(CommandFailure) {
        guard (1...Self.lineLimit).contains(lines ?? 1) else {
            throw CommandFailure(.usage, "the number of lines must be 1 to \(Self.lineLimit)")
        }
        guard sinceSeconds ?? 1 > 0 else {
            throw CommandFailure(.usage, "the age of the lines must be at least one second")
        }
    }
}
