import GoModule
import OCI
import Support

/// The `pull`, `push` and `delete` lists of a table that accepts pushes: a hosted registry, hosted modules, or an
/// upstream registry with `push`.
public struct AccessList: Sendable, Equatable {
    /// The content to which a list applies.
    package enum Scope: Sendable, Equatable {
        case hostedRegistry(RegistryHost)
        case pushThrough(RegistryHost)
        case modules(ModulePatterns)
    }

    package let scope: Scope
    /// Everyone whom this list allows to read private content, including those who may push or delete.
    package var readers: [AccessRule.Audience]
    package let pushers: [AccessRule.Audience]
    let deleters: [AccessRule.Audience]

    package init(
        scope: Scope, readers: [AccessRule.Audience], pushers: [AccessRule.Audience],
        deleters: [AccessRule.Audience]
    ) {
        self.scope = scope
        self.readers = readers
        self.pushers = pushers
        self.deleters = deleters
    }

    /// The table in the configuration, for messages.
    package var table: String {
        switch scope {
        case .hostedRegistry(let host): "[[registry.hosted]] \(host)"
        case .pushThrough(let host): "[[registry.upstream]] \(host)"
        case .modules: "[[go.hosted]]"
        }
    }

    /// False for a registry to which pushes are passed on.
    var isHosted: Bool {
        if case .pushThrough = scope { false } else { true }
    }

    /// Everyone whom the list names.
    package var members: [AccessRule.Audience] { readers + pushers.filter { !readers.contains($0) } }

    package func covers(_ resource: AccessResource) -> Bool {
        switch (scope, resource) {
        case (.hostedRegistry(let host), .repository(let repository)),
            (.pushThrough(let host), .repository(let repository)):
            repository.registry == host
        case (.modules(let patterns), .module(let path)): patterns.matches(path)
        default: false
        }
    }

    /// Whether a rule's pattern can match any content of this list.
    package func overlaps(_ pattern: ContentPattern) -> Bool {
        switch scope {
        case .hostedRegistry(let host), .pushThrough(let host):
            pattern.coverage(ofRegistry: PathPattern(path: host.text)) != .none
        case .modules(let modules): modules.patterns.contains { pattern.coverage(of: $0) != .none }
        }
    }

    /// Prevents `push = ["anyone"]` from exposing a registry's private images to anonymous pulls. Used for
    /// registries for which the node has credentials.
    package mutating func withholdLogin(at registry: RegistryHost) {
        if scope == .pushThrough(registry) { readers.removeAll { $0 == .anyone } }
    }

    /// The read access of this list, written as a rule.
    var readRule: AccessRule {
        let patterns: [String] =
            switch scope {
            case .hostedRegistry(let host), .pushThrough(let host): ["oci/\(host)"]
            case .modules(let modules): modules.patterns.map { "go/\($0.text)" }
            }
        return AccessRule(patterns.compactMap { try? ContentPattern($0) }, readers, .private)
    }
}
