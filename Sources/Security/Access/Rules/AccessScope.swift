import GoModule
import OCI
import Support

/// The access that the rules grant one client to whole registries and to sets of modules.
package struct AccessScope: Sendable {
    /// The rules that apply to the client, or might because some of its labels are unknown.
    private var matches: [(rule: AccessRule, isCertain: Bool)] = []
    /// For a site: its rollouts and patterns. A limited site still learns the names of registries and modules, so
    /// that it does not request them from public upstreams.
    var site = SiteGrants()

    /// - Parameter principal: nil for an anonymous client.
    init(_ rules: [AccessRule], for principal: Principal?) {
        for rule in rules {
            if rule.who.contains(where: { $0.includes(principal) }) {
                matches.append((rule: rule, isCertain: true))
            } else if let principal, rule.who.compactMap(\.label).contains(where: principal.mayHave) {
                matches.append((rule: rule, isCertain: false))
            }
        }
    }

    /// A rule that only might apply can deny access, but not grant it.
    private func rules(deciding wanted: AccessRule.Grant) -> [AccessRule] {
        matches.filter { $0.isCertain || !$0.rule.grant.includes(wanted) }.map { $0.rule }
    }

    /// The scope of the node's own commands.
    static let everything = AccessScope([AccessRule([.everything], [.anyone], .private)], for: nil)

    /// Returns whether the client has the wanted access to some content of a registry.
    package func gives(_ wanted: AccessRule.Grant, of registry: RegistryHost) -> Bool {
        let location = PathPattern(path: registry.text)
        return gives(wanted) { $0.coverage(ofRegistry: location) }
            || site.patterns.contains { $0.coverage(ofRegistry: location) != .none }
            || isRolledOut(wanted) {
                if case .repository(let repository) = $0 { repository.registry == registry } else { false }
            }
    }

    /// Returns whether the client has the wanted access to some of the modules that a pattern matches.
    package func gives(_ wanted: AccessRule.Grant, of modules: ModulePattern) -> Bool {
        gives(wanted) { $0.coverage(of: modules) }
            || site.patterns.contains { $0.coverage(of: modules) != .none }
            || isRolledOut(wanted) {
                if case .module(let path) = $0 { modules.pattern.matches(path.text) } else { false }
            }
    }

    private func isRolledOut(_ wanted: AccessRule.Grant, where matches: (AccessResource) -> Bool) -> Bool {
        (site.rollouts() + site.relayedRollouts()).joined().contains { resource, isPrivate in
            (isPrivate ? AccessRule.Grant.private : .public).includes(wanted) && matches(resource)
        }
    }

    /// Whether the client may read anything.
    package var givesAnything: Bool {
        gives(.public) { $0 == .everything ? .whole : .part }
    }

    /// Whether the client may read all content, including private content.
    package var givesEverything: Bool {
        if site.isLimited == true { return false }
        var (modules, repositories) = (false, false)
        for rule in rules(deciding: .private) {
            for pattern in rule.content {
                switch (pattern.form, rule.grant.includes(.private)) {
                case (.everything, let isGiven): return isGiven || modules && repositories
                case (.modules(let some), true): modules = modules || some == nil
                case (.repositories(let some), true): repositories = repositories || some == nil
                case (.modules, false): if !modules { return false }
                case (.repositories, false): if !repositories { return false }
                }
            }
        }
        return modules && repositories
    }

    /// The first rule that covers the whole set decides, unless an earlier rule grants access to a part of
    /// it.
    private func gives(_ wanted: AccessRule.Grant, _ coverage: (ContentPattern) -> PatternCoverage) -> Bool {
        for rule in rules(deciding: wanted) {
            for pattern in rule.content {
                switch coverage(pattern) {
                case .whole: return rule.grant.includes(wanted)
                case .part where rule.grant.includes(wanted): return true
                case .part, .none: continue
                }
            }
        }
        return AccessRule.Grant.public.includes(wanted)
    }
}

extension AccessRule.Grant {
    /// Returns whether this grant is at least `other`.
    package func includes(_ other: AccessRule.Grant) -> Bool { rank >= other.rank }

    private var rank: Int {
        switch self {
        case .nothing: 0
        case .public: 1
        case .private: 2
        case .push: 3
        case .delete: 4
        }
    }
}
