import GoModule
import OCI
import Support

/// The content on which a policy decides.
public enum PolicySubject: Hashable, Sendable {
    /// A manifest or blob of a repository. `tag` is nil for a request by digest, and `digest` is nil until
    /// the tag is resolved.
    case image(Repository, tag: Tag?, digest: Digest?)
    /// A module. `version` is nil for its list and for `@latest`.
    case module(ModulePath, version: ModuleVersion?)
}

public enum PolicyVerdict: Sendable, Equatable {
    case allow
    /// `reason` is shown to the client's user.
    case deny(reason: String)
}

/// An immediate verdict, or a closure that obtains it from a webhook.
public enum PolicyDecision: Sendable {
    case now(PolicyVerdict)
    case later(@Sendable () async -> PolicyVerdict)
}

/// Decides which content may be served at all, regardless of the client.
public protocol PolicyControl: Sendable {
    /// Called on the event loop: must not block.
    func verdict(on subject: PolicySubject) -> PolicyDecision
    /// Applies the requirements of the rules to content whose subject is allowed. Called on the event loop.
    func verdict(onContent content: PolicyContent) -> PolicyDecision
    /// Returns whether some versions of a module are treated differently from the others, so that its lists
    /// must be filtered. Called on the event loop.
    func exceptions(of module: ModulePath) -> VersionExceptions
    /// Whether every verdict stays the same until the configuration changes.
    var isFixed: Bool { get }
    /// Whether every subject is allowed.
    var allowsAll: Bool { get }
}

/// How individual versions of a module differ from the module's verdict.
public enum VersionExceptions: Sendable {
    /// All versions are treated alike.
    case none
    /// Some versions are, or may be, denied.
    case denied
    /// Some versions may be allowed regardless of the verdict on the others.
    case allowed
}

extension PolicyControl {
    public func verdict(onContent content: PolicyContent) -> PolicyDecision { .now(.allow) }
    public func exceptions(of module: ModulePath) -> VersionExceptions { .none }
    public var isFixed: Bool { false }
    public var allowsAll: Bool { false }
}

/// A policy that allows everything.
public struct NoPolicy: PolicyControl {
    public init() {}
    public func verdict(on subject: PolicySubject) -> PolicyDecision { .now(.allow) }
    public var isFixed: Bool { true }
    public var allowsAll: Bool { true }
}
