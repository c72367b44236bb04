import Glibc
import NodeTrust
import OCI
import Routing
import Upstream

/// Whom a node serves, which decides how much of its machine's route it may follow.
package enum NodeAudience: String, Codable, Sendable {
    /// Only the machine, from sources that the node contacts itself.
    case machine
    /// Only the machine, as a client node of a site.
    case machineAtSite = "machine_at_site"
    /// Only the machine, through `upstream.parent`.
    case machineBehindParent = "machine_behind_parent"
    /// Other machines can connect, directly or through a reverse proxy.
    case network
    /// The node is a member of a cluster or site, or becomes one at its start.
    case peers

    package var followsMachineRoute: Bool { self == .machine || self == .machineAtSite }
}

/// Puts the route of the node's machine below the operator's settings (docs/reference/machine-route.md).
extension NodeConfiguration {
    package var audience: NodeAudience {
        if mode.isClientNode { return .machineAtSite }
        if hasClusterFiles || mode.isEnrolled || mode.cluster != .invitation(tokenFile: nil) { return .peers }
        if !node.listen.allSatisfy(\.isLoopback) || !access.trustedProxies.isEmpty { return .network }
        return upstream.parents.isEmpty ? .machine : .machineBehindParent
    }

    /// The sources that the operator has chosen, or on a client node those of its site.
    package var configuredSources: ContentSources {
        if mode.isClientNode { return clientProfile?.sources ?? ContentSources() }
        var sources = ContentSources()
        for entry in registry.entries
        where !followsMachineRoute(entry) && (parents.isEmpty || entry.hasOwnWay) {
            let upstream = entry.hasTable ? entry.upstream : withContainerdServers(entry.upstream)
            var route = MachineRoute.Registry()
            route.mirrors = upstream.endpoints.dropLast().map(\.description)
            route.server = upstream.endpoints.last?.description
            route.apiRoots = upstream.apiRoots.map(\.description)
            for name in [upstream.host] + (upstream.host == .dockerHub ? [] : upstream.aliases) {
                sources.registries[name.text] = route.sources(of: upstream.host)
            }
        }
        if go.upstreams != GoSettings().upstreams {
            sources.modules = go.upstreams.upstreams.map { "\($0.base)" }
        }
        return sources
    }

    /// Whether the node should follow its machine's route and cannot read it. It then serves only cached content of the
    /// sources that the route may have replaced.
    package var isMachineRouteUnknown: Bool { hasDamagedRouteFile && audience.followsMachineRoute }

    /// The machine's module proxies, unless the operator has chosen others.
    package var machineModuleProxies: UpstreamList? {
        guard go.upstreams == GoSettings().upstreams else { return nil }
        let list = isMachineRouteUnknown ? "off" : machineRoute?.moduleProxies
        return list.flatMap { try? UpstreamList(parsing: $0) }
    }

    /// The module proxies that the node contacts itself.
    package var moduleProxies: UpstreamList { machineModuleProxies ?? go.upstreams }

    /// The sources that the node has from its machine's mirrors, by registry.
    package var machineRegistrySources: [RegistryHost: [String]] {
        var sources: [RegistryHost: [String]] = [:]
        for entry in registry.entries where followsMachineRoute(entry) {
            let host = entry.upstream.host
            let found = machineRoute?.registries[host.text]?.sources(of: host)
            if found != [host.text] { sources[host] = found }
        }
        return sources
    }

    /// The comments for `edgenode config show`. Blocks.
    package var machineRouteLines: [String] {
        if isMachineRouteUnknown {
            return ["", "# \(MachineRoute.path(in: node.dataDirectory)) cannot be read."]
        }
        guard let route = try? MachineRoute.read(from: node.dataDirectory) else { return [] }
        let effect =
            machineRoute == nil
            ? "It has no effect, because this node serves other machines or has a parent:"
            : "The settings above take precedence:"
        let origin = "Written by edgenode clients configure to \(MachineRoute.path(in: node.dataDirectory))."
        return [""] + ([origin, effect] + route.lines).map { "# " + $0 }
    }

    /// Returns the registry with the machine's mirrors and CAs, as far as the operator's settings leave room for them.
    func withMachineRoute(_ upstream: RegistryUpstream, of entry: RegistryEntry?) -> RegistryUpstream {
        let replacesServers = entry.map(followsMachineRoute) ?? true
        var result = machineRoute?.applied(to: upstream, replacesServers: replacesServers) ?? upstream
        if replacesServers, isMachineRouteUnknown { result.machineServers = .unknown }
        return result
    }

    func withContainerdServers(_ upstream: RegistryUpstream) -> RegistryUpstream {
        registry.containerdHosts?.applied(to: upstream) ?? upstream
    }

    /// The node's credentials and pushes are not meant for the machine's mirrors, nor are the names that it rewrites.
    private func followsMachineRoute(_ entry: RegistryEntry) -> Bool {
        let upstream = entry.upstream
        let hasOwnNames =
            !upstream.rewrites.isEmpty || upstream.host != .dockerHub && !upstream.aliases.isEmpty
        return !entry.hasOwnWay && !hasOwnNames && upstream.push == nil && registry.dockerConfig == nil
            && registry.containerdHostsDirectory == nil
    }

    /// Reads the route, and whether the node has joined a cluster. Blocks.
    mutating func readMachineRoute() {
        let directory = node.dataDirectory
        hasClusterFiles = Self.clusterFiles.contains { Glibc.access("\(directory)/\($0)", F_OK) == 0 }
        do throws(MachineRoute.Damage) {
            follow(try MachineRoute.read(from: directory))
            hasDamagedRouteFile = false
        } catch {
            follow(nil)
            hasDamagedRouteFile = true
        }
    }

    /// Follows the route if the node serves only its machine.
    package mutating func follow(_ route: MachineRoute?) {
        machineRoute = audience.followsMachineRoute ? route : nil
        var proxies = machineRoute?.proxy?.proxies(exceptions: upstream.noProxy) ?? []
        for index in proxies.indices {
            if machineRoute?.withoutProxy == .everything { proxies[index].directFallback = .all }
            if machineRoute?.withoutProxy == .modules {
                proxies[index].directFallback = .only(upstreamOrigins)
            }
        }
        upstream.machineProxies = proxies
        upstream.directMirrors = Set(
            (machineRoute?.directMirrors ?? []).compactMap { try? UpstreamURL(parsing: $0).origin })
    }

    /// Returns the configuration with the current contents of `registry.containerd_hosts` and of the machine's route. Blocks.
    package func withLocalRoutes() -> NodeConfiguration {
        var configuration = withContainerdHosts()
        configuration.readMachineRoute()
        return configuration
    }

    /// A member has one of these in its data directory.
    private static let clusterFiles = ["cluster/membership", "cluster/secret"]
}
