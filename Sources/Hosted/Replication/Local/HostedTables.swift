import GoModule
import HostedLog
import OCI
import Routing
import Support

/// The `[[registry.hosted]]` and `[[go.hosted]]` tables of a configuration.
package struct HostedTables: Sendable, Equatable {
    package let registries: [HostedRegistry]
    package let modules: [HostedModules]
    /// Whether the content is kept in a bucket. The nodes of a cluster then exchange its records whatever `replicas` is.
    let hasBucket: Bool
    /// Nil if the node has no key yet.
    package var node: HostingNode?
    /// The part that is replicated.
    let scope: ReplicationScope

    package init(registries: [HostedRegistry] = [], modules: [HostedModules] = [], hasBucket: Bool = false) {
        (self.registries, self.modules, self.hasBucket) = (registries, modules, hasBucket)
        var scope = ReplicationScope(
            registries: registries.filter { hasBucket || $0.replicas > 1 }.map(\.host.text).sorted(),
            modules: modules.filter { hasBucket || $0.replicas > 1 }.flatMap(\.modules.patterns).map(\.text)
                .sorted())
        // The first table that matches applies, so one without replicas can hide modules from a later one.
        if !hasBucket, !scope.modules.isEmpty, modules.contains(where: { $0.replicas == 1 }) {
            let tables = modules.map { "\($0.replicas > 1) \($0.modules.patterns.map(\.text))" }
            scope.exclusions = Digest(of: tables.joined().utf8).shortID
        }
        // Release 0.3.0 skips protections. A different hash makes an upgraded node read its peers' logs again.
        scope.exclusions ^= 1
        self.scope = scope
    }

    package var isEmpty: Bool { registries.isEmpty && modules.isEmpty }

    package func registry(of group: HostedGroup) -> HostedRegistry? {
        group.registry.flatMap { name in registries.first { $0.host.text == name } }
    }

    package func modules(of group: HostedGroup) -> HostedModules? {
        if group == .allModules { return modules.max { $0.replicas < $1.replicas } }
        return group.module.flatMap { module in modules.first { $0.modules.matches(module.path) } }
    }

    /// Returns how many nodes should store a group's content, or nil if no table covers it.
    package func replicas(of group: HostedGroup) -> Int? {
        registry(of: group)?.replicas ?? modules(of: group)?.replicas
    }

    func isReplicated(_ group: HostedGroup) -> Bool {
        replicas(of: group).map { hasBucket || $0 > 1 } ?? false
    }

    func requiresReplicas(_ group: HostedGroup) -> Bool {
        registry(of: group)?.requiresReplicas ?? modules(of: group)?.requiresReplicas ?? false
    }
}

extension HostedRegistry {
    package func isImmutable(tag text: String) -> Bool {
        !immutableTags.isEmpty && (try? Tag(text)).map { isImmutable($0) } ?? false
    }
}

extension HostedGroup {
    package init(_ repository: Repository) { self = .repository("\(repository)") }
    package init(_ module: ModuleIdentity) { self = .module("\(module)") }

    /// Nil for a module, or if the name is invalid.
    package var repository: Repository? {
        guard case .repository(let name) = self, let registry,
            let host = try? RegistryHost(String(registry)),
            let path = try? RepositoryName(String(name.dropFirst(registry.count + 1))),
            let repository = try? Repository(host, path), repository.description == name
        else { return nil }
        return repository
    }

    /// Nil for a repository, or if the name is invalid.
    package var module: ModuleIdentity? {
        if case .module(let version) = self { ModuleIdentity(version[...]) } else { nil }
    }
}

extension HostedKey {
    /// Whether the names in the key are well-formed.
    package var isValid: Bool {
        switch self {
        case .tag(_, let tag): group.repository != nil && (try? Tag(tag)) != nil
        case .manifest, .blob: group.repository != nil
        case .module: group.module != nil
        case .protection: group == .allModules || (try? RegistryHost(group.description)) != nil
        }
    }
}
