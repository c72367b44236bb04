import PullThrough

/// What a route writes to the audit log. The closures get the caller's name as their last argument.
package enum AuditRule<Input: Sendable, Output: Sendable>: Sendable {
    /// The route only reads.
    case changesNothing
    /// Writes a record when the handler has succeeded. The closure returns nil if nothing has changed.
    case record(AuditEvent.Action, @Sendable (Input, Output, String) -> AuditNote?)
    /// Writes a record before the handler runs, for a request that takes effect even if it then fails.
    case recordRequest(AuditEvent.Action, @Sendable (Input, String) -> AuditNote)
    /// The code that makes the change writes a record for each name, because it also runs without a request.
    case recordedByStore(AuditEvent.Action)
}

/// The subject and the reason of an audit record.
package struct AuditNote: Sendable {
    let subject: String
    let reason: String?

    package init(_ subject: String, reason: String? = nil) {
        self.subject = subject
        self.reason = reason
    }

    /// Creates a note with a reason such as `forget by alice; 2 nodes`.
    package init(_ subject: String, _ verb: String, by user: String, details: [String] = []) {
        self.init(subject, reason: (["\(verb) by \(user)"] + details).joined(separator: "; "))
    }
}
