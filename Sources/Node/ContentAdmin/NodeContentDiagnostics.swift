import Access
import ChunkStore
import GoGit
import GoModule
import Gossip
import NodeCluster
import NodeConfig
import OCI
import ProxyFront
import PullThrough
import StatusReport
import Support
import Upstream

/// Adds to a content explanation what the running node knows from its rules, upstreams, clients and cluster.
package struct NodeContentDiagnostics: ContentDiagnostics {
    let configuration: NodeConfiguration
    let rules: AccessRules
    let policy: PolicyRules
    let modules: GoModuleResponder
    let pool: UpstreamPool
    let failures: ServingFailures
    let cluster: ClusterRuntime?
    let coordinator: FetchCoordinator
    let git: GitModules?

    package init(
        configuration: NodeConfiguration, rules: AccessRules, policy: PolicyRules, modules: GoModuleResponder,
        pool: UpstreamPool, failures: ServingFailures, cluster: ClusterRuntime?,
        coordinator: FetchCoordinator, git: GitModules?
    ) {
        (self.configuration, self.rules, self.policy, self.modules) = (configuration, rules, policy, modules)
        (self.pool, self.failures, self.cluster) = (pool, failures, cluster)
        (self.coordinator, self.git) = (coordinator, git)
    }

    package func refresh(_ module: ModulePath) async throws {
        do { try await git?.refresh(module) } catch {
            throw CommandFailure(.unavailable, "nothing was removed: \(error)")
        }
    }

    package func complete(_ account: inout ContentExplanation, _ subject: ContentTarget) async {
        account.failures = failures.last(of: Set(account.askedNames))
        let nodes = await nodes(with: subject)
        account.holders = labels(of: nodes.complete)
        if !nodes.partial.isEmpty { account.partialHolders = labels(of: nodes.partial) }
        account.node = cluster.map { cluster in
            let own = cluster.gossip.credentials
            return "\(cluster.gossip.certifiedRecord.record.name ?? "\(own.id)") (\(own.zone.text))"
        }
        switch subject {
        case .repository(let repository):
            await complete(&account, repository, .image(repository, tag: nil, digest: nil))
        case .manifest(let repository, .tag(let tag)):
            let digest = account.digest.flatMap { try? Digest(parsing: $0) }
            await complete(&account, repository, .image(repository, tag: tag, digest: digest))
        case .manifest(let repository, .digest(let digest)):
            await complete(&account, repository, .image(repository, tag: nil, digest: digest))
        case .module(let path): await complete(&account, path, version: nil)
        case .version(let module): await complete(&account, module.path, version: module.version)
        }
        account.fetches = await fetches(of: subject, account, holders: nodes.complete)
    }

    /// Returns nil for content that the node does not fetch, such as hosted content.
    private func fetches(of subject: ContentTarget, _ account: ContentExplanation, holders: [NodeID]) async
        -> [FetchExplanation]?
    {
        guard !account.sources.isEmpty, account.denial == nil || account.complete else { return nil }
        let explainer = FetchExplainer(
            catalog: SourceCatalog(
                meter: coordinator.meter, cluster: cluster, parents: configuration.parents),
            coordinator: coordinator, cluster: cluster, upstreams: account.sources.map(\.name))
        switch subject {
        case .repository, .module: return nil
        case .version(let module): return await explainer.zip(of: module, modules.sources)
        case .manifest(let repository, _):
            let digest = account.digest.flatMap { try? Digest(parsing: $0) }
            return await explainer.layers(of: digest, in: repository, holders: holders)
        }
    }

    private func complete(
        _ account: inout ContentExplanation, _ repository: Repository, _ subject: PolicySubject
    ) async {
        let access: Visibility = account.private == true ? .private : .public
        account.audience = rules.audience(of: .repository(repository), access)
        do {
            let upstream = try configuration.registryDirectory().known(repository.registry.text)
            account.sources = states(
                of: upstream.parents.isEmpty
                    ? upstream.endpoints.map { Upstream(base: $0) } : upstream.parents)
        } catch {
            account.denial = "\(error)"
        }
        account.denial = await denial(of: subject) ?? account.denial
    }

    private func complete(
        _ account: inout ContentExplanation, _ path: ModulePath, version: ModuleVersion?
    ) async {
        let isPrivate = account.private ?? configuration.privateModules.matches(path)
        account.audience = rules.audience(of: .module(path), isPrivate ? .private : .public)
        account.sources = states(of: modules.upstreams(for: path))
        if modules.upstreams(for: path).contains(where: { $0.base.origin.scheme == .git }) {
            let server = git?.server(of: path)
            let state = server.flatMap { git?.servers[$0] }.map { failure in
                failure.map { "down: \($0)" } ?? "up"
            }
            account.sources = [
                ContentExplanation.Source(name: server ?? "git", state: state ?? "not asked yet")
            ]
        }
        if case .denied(let reason) = configuration.go.access.verdict(on: path) {
            account.denial = reason
        } else if let reason = modules.reservation(of: path) {
            account.denial = reason
        } else {
            account.denial = await denial(of: .module(path, version: version))
        }
    }

    private func denial(of subject: PolicySubject) async -> String? {
        let content: PolicyContent? =
            switch subject {
            case .image(let repository, let tag, let digest?): .manifest(repository, tag: tag, digest)
            case .module(let path, let version?): .zip(ModuleIdentity(path: path, version: version))
            default: nil
            }
        let decision = policy.verdict(on: subject).and {
            content.map(policy.verdict(onContent:)) ?? .now(.allow)
        }
        if case .deny(let reason) = await decision.value { return reason }
        return nil
    }

    private func states(of upstreams: [Upstream]) -> [ContentExplanation.Source] {
        let health = pool.health
        return upstreams.map { upstream in
            let known = health.first { $0.upstream == upstream.name }?.health
            let state = known?.trouble.map { "down: \($0)" } ?? (known?.state == .up ? "up" : "not asked yet")
            return ContentExplanation.Source(name: upstream.name, state: state)
        }
    }

    package func noteRemoval(of names: [ReferenceName]) { coordinator.copyHints.noteRemoval(of: names) }

    package func holders(of subject: ContentTarget) async -> [String] {
        labels(of: await nodes(with: subject).complete)
    }

    private func nodes(with subject: ContentTarget) async -> (complete: [NodeID], partial: [NodeID]) {
        guard let cluster else { return ([], []) }
        switch subject {
        case .repository, .module: return ([], [])
        case .manifest(let repository, let reference):
            return await CompleteHolders(cluster: cluster, coordinator: coordinator, repository: repository)
                .holders(of: reference)
        case .version(let module):
            guard let zip = try? ModuleFile(module, .zip), let mod = try? ModuleFile(module, .mod) else {
                return ([], [])
            }
            let complete = await cluster.holders(of: .reference(zip.name))
            return (
                complete, await cluster.holders(of: .reference(mod.name)).filter { !complete.contains($0) }
            )
        }
    }

    private func labels(of nodes: [NodeID]) -> [String] {
        let members = cluster?.gossip.members ?? []
        return nodes.map { node in
            guard let member = members.first(where: { $0.node == node }) else { return "\(node)" }
            return "\(member.name ?? "\(node)") (\(member.zone.text))"
        }
    }
}

extension ClusterRuntime {
    /// Returns the peers that have an item, nearest first.
    package func holders(of item: PeerInventory.Item) async -> [NodeID] {
        await gossip.holders(of: item.id(secret: gossip.credentials.secret))
    }
}
