/// An audit log entry: who requested what, what the node decided, and why.
public struct AuditEvent: Sendable, Equatable {
    public enum Action: String, Sendable, CaseIterable {
        /// An object was served to a client.
        case allow
        /// A client was denied an object.
        case deny
        /// An object was added to the store.
        case `import`
        /// A client pushed a manifest to a hosted registry, or deleted something from it.
        case push, delete
        case pin
        case unpin
        /// An operator removed an object from the store.
        case remove
        /// A policy was applied to an object: unverified, first checksum seen, mismatch or dropped.
        case policy
        /// A rollout was created, promoted, rolled back or removed.
        case rollout
        /// A person has logged in, or a login was revoked.
        case login
        /// The site inventory was changed, or a node's request to join was refused.
        case site
        /// An operator changed the node itself, for example by reloading it or by clearing its alarms.
        case admin
    }

    public var action: Action
    /// The subject of the decision: a module and version, a reference name or a pattern.
    public var subject: String
    /// The client's address; nil when the node acted on its own.
    public var client: String?
    /// The rule or fact that determined the decision, as readable text.
    public var reason: String?
    /// The origin of the object, if it has one.
    public var origin: String?
    /// The object's digest or h1, when known.
    public var digest: String?

    public init(
        _ action: Action, _ subject: String, client: String? = nil, reason: String? = nil,
        origin: String? = nil, digest: String? = nil
    ) {
        self.action = action
        self.subject = subject
        self.client = client
        self.reason = reason
        self.origin = origin
        self.digest = digest
    }
}

/// A destination for audit events.
public protocol AuditLog: Sendable {
    /// Records an event. Never blocks, so it is safe to call on an event loop.
    func record(_ event: AuditEvent)

    /// Returns a function that records `event` for a given client. The parts that do not depend on the client
    /// are prepared once. The function may be called wherever `record` may.
    func recorder(of event: AuditEvent) -> @Sendable (_ client: String?) -> Void
}

extension AuditLog {
    public func recorder(of event: AuditEvent) -> @Sendable (_ client: String?) -> Void {
        { client in
            var event = event
            event.client = client
            record(event)
        }
    }
}

/// An audit log that discards all events, for nodes that have audit logging disabled.
public struct NoAuditLog: AuditLog {
    public init() {}
    public func record(_ event: AuditEvent) {}
}
