import Support

/// What an operator asks the nodes of a site (docs/fleet/monitoring.md#diagnose-a-site-from-the-head-office).
package struct DiagnosticQuery: Codable, Sendable, Equatable {
    package enum Verb: String, Codable, Sendable { case doctor, logs, alarms }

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
    /// For `alarms`: clears the alarms up to this time of the node's clock, so that a repeated request clears no later one.
    package var seenUntil: String?

    package init(_ verb: Verb, site: String) {
        self.verb = verb
        self.site = site
    }

    /// - Throws: `CommandFailure.usage` for a value that is out of range.
    package func validate() throws(CommandFailure) {
        guard (1...Self.lineLimit).contains(lines ?? 1) else {
            throw CommandFailure(.usage, "the number of lines must be 1 to \(Self.lineLimit)")
        }
        if let seenUntil, verb != .alarms || !LogLine.isTime(seenUntil) {
            throw CommandFailure(
                .usage, "seen_until needs the verb alarms, and a time such as 2030-01-31T12:00:00.000Z")
        }
        guard sinceSeconds ?? 1 > 0 else {
            throw CommandFailure(.usage, "the age of the lines must be at least one second")
        }
    }
}
