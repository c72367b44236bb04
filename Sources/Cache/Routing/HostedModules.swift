import Access
import GoModule
import Support

/// The configuration of modules that are published to this node and have no upstream (docs/hosting/hosting.md).
public struct HostedModules: Sendable, Equatable {
    /// Globs as in GOPRIVATE.
    public let modules: ModulePatterns
    /// The clients that may publish; they may also read.
    public let push: [AccessRule.Audience]
    /// Further clients that may read. For all others, the access rules decide.
    public let pull: [AccessRule.Audience]
    /// The minimum number of nodes that store each version.
    public let replicas: Int
    /// Whether a version is refused if fewer than `replicas` nodes can store it.
    public var requiresReplicas = false

    /// - Returns: nil if a pattern is not a glob, because nodes exchange these patterns as globs.
    public init?(
        _ modules: ModulePatterns, push: [AccessRule.Audience] = [.users], pull: [AccessRule.Audience] = [],
        replicas: Int = 1
    ) {
        guard !modules.isEmpty, !modules.patterns.contains(where: { $0.text.hasPrefix("re:") }) else {
            return nil
        }
        (self.modules, self.push, self.pull, self.replicas) = (modules, push, pull, replicas)
    }

    package var accessList: AccessList {
        AccessList(scope: .modules(modules), readers: push + pull, pushers: push, deleters: [])
    }
}
