import OCI
import Routing
import Upstream

/// Combines sections to decide where content is fetched from. Parents serve everything that has no address
/// of its own in the configuration (docs/reference/parents.md).
extension NodeConfiguration {
    /// The parents as upstreams. Every component uses these values, so that they share one health state.
    package var parents: [Upstream] {
        upstream.parents.map { Upstream(base: $0, probe: "/healthz", trafficSource: .parent) }
    }

    /// The node's enrollment if its parents do not get the site's login, as behind a regional parent. The node then seals
    /// its requests to the head office.
    package var sealingEnrollment: SiteEnrollment? {
        let usesSiteLogin = mode.parents.contains { if case .enrollment = $0 { true } else { false } }
        return usesSiteLogin ? nil : enrollment
    }

    /// The URLs of an enrolled node's head office that are not among its parents.
    package var directRoutes: [Upstream] {
        let urls = (enrollment?.parents ?? []).compactMap { try? UpstreamURL(parsing: $0) }
        return urls.filter { url in !upstream.parents.contains { $0.origin == url.origin } }
            .map { Upstream(base: $0) }
    }

    /// The upstreams for modules: the configured ones, followed by the parents as if after a comma in
    /// GOPROXY. Parents replace the default public proxy, because earlier releases installed a configuration
    /// that lists it.
    package var moduleUpstreams: UpstreamList {
        let named = moduleProxies
        if mode.isClientNode { return clientModuleUpstreams }
        guard !parents.isEmpty, !named.entries.isEmpty, !named.endsWithOff else { return named }
        let own = named == GoSettings().upstreams ? [] : named.entries
        let others = parents.filter { parent in !own.contains { $0.upstream.base == parent.base } }
        return UpstreamList(own + others.map { .init($0, fallsBackOnAnyError: true) })
    }

    /// A client node asks its site first. It asks no other upstream before it knows which modules are private.
    private var clientModuleUpstreams: UpstreamList {
        let site = parents.map { UpstreamList.Entry($0, fallsBackOnAnyError: true) }
        return UpstreamList(site + (inherited.isComplete ? moduleProxies.entries : []))
    }

    /// The registries that a client node contacts itself while no node of its site answers: those that it knows, and
    /// those that the site mirrors. A name that means something else at the site is left out.
    package func directRegistries(_ credentials: [RegistryHost: RegistryCredential]) -> [RegistryUpstream] {
        guard mode.isClientNode, inherited.isComplete else { return [] }
        var registries = registry.entries.map { entry in
            var upstream = entry.upstream
            upstream.credential = credentials[upstream.host]
            upstream.passesCredentials = false
            return withMachineRoute(upstream, of: entry)
        }
        for mirrored in clientProfile?.setup.registries ?? [] {
            guard let host = try? RegistryHost(mirrored.name),
                let url = try? UpstreamURL(parsing: mirrored.server),
                !registries.contains(where: { $0.host == host || $0.aliases.contains(host) })
            else { continue }
            var upstream = RegistryUpstream(host: host, endpoints: [url])
            upstream.passesCredentials = false
            registries.append(withMachineRoute(upstream, of: nil))
        }
        let ownNames = inherited.registries.filter { $0.isHosted || $0.rewrites != RewriteChain() }.map(
            \.host)
        return registries.filter {
            !$0.host.isShort && !ownNames.contains($0.host) && !inherited.hosts.contains($0.host)
        }
    }

    /// The upstreams for registries that are not listed in the configuration.
    package var parentsForOthers: [Upstream] { registry.takesOthers ? parents : [] }

    /// Every origin that the node may contact for modules and checksums.
    package var upstreamOrigins: Set<UpstreamOrigin> {
        go.origins(parents: upstream.parents, sumdbs: sumdbs).union(
            moduleProxies.upstreams.map(\.base.origin))
    }

    /// Every origin that the node may contact for modules, checksums or images.
    package var askedOrigins: Set<UpstreamOrigin> {
        let direct = mode.isClientNode ? registry.entries.flatMap(\.upstream.endpoints) : []
        return upstreamOrigins.union(registryEndpoints.map(\.base.origin)).union(direct.map(\.origin))
    }

    package var registryEndpoints: [Upstream] {
        registryUpstreams([:]).flatMap { registry in
            registry.parents.isEmpty ? registry.endpoints.map { Upstream(base: $0) } : registry.parents
        }
    }

    /// The upstream registries, each with its credential or routed through the parents.
    package func registryUpstreams(_ credentials: [RegistryHost: RegistryCredential]) -> [RegistryUpstream] {
        registry.entries.map { entry in
            var upstream = entry.upstream
            if !parents.isEmpty, !entry.hasOwnWay || mode.isClientNode { return upstream.through(parents) }
            upstream.credential = credentials[upstream.host]
            // The node's credentials are not meant for containerd's mirrors.
            if !entry.hasTable, upstream.credential == nil { upstream = withContainerdServers(upstream) }
            return withMachineRoute(upstream, of: entry)
        }
    }
}
