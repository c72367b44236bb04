import GoModule
import Support
import Upstream

/// Selects the upstreams for a module. Private modules are requested only from the upstreams intended for
/// them (docs/go-modules.md).
package struct ModuleUpstreams: Sendable {
    /// The upstreams to query for a module, and the origins that must not learn its name.
    package struct Asked: Sendable {
        package let list: UpstreamList
        /// Redirects to these origins are not followed.
        var keptFrom: Set<UpstreamOrigin> = []
    }

    /// Well-known public module proxies, which cannot host private modules.
    package static let publicHosts: Set = [
        "proxy.golang.org", "goproxy.io", "goproxy.cn", "proxy.golang.com.cn", "athens.azurefd.net",
        "mirrors.aliyun.com", "mirrors.cloud.tencent.com", "repo.huaweicloud.com",
    ]

    let forPublic: Asked
    package let forPrivate: Asked
    /// The upstreams for which the node has credentials, in order, and their origin names in references.
    package let logins: [Upstream]
    let loginOrigins: Set<String>
    private let privateModules: ModulePatterns
    private let hosted: [ModulePatterns]
    private let git: [(modules: ModulePatterns, asked: Asked)]
    private let remote: RemoteModules
    private let forParentHosted: Asked

    package init(_ configuration: GoModuleConfiguration) {
        let all = configuration.upstreams
        // A parent belongs to the same organization.
        let parents = all.entries.filter {
            $0.upstream.isParent && configuration.takesPrivate[$0.upstream] != false
        }
        let chosen = UpstreamList(Self.meantForPrivate(configuration).entries + parents)
        privateModules = configuration.privateModules
        hosted = configuration.hosted.map(\.modules)
        git = configuration.git.map { source in
            (source.modules, Asked(list: UpstreamList([.init(source.upstream)])))
        }
        logins = all.upstreams.filter(configuration.logins.contains)
        loginOrigins = Set(logins.map(\.name))
        forPublic = Asked(list: all)
        let others = all.upstreams.filter { !chosen.upstreams.contains($0) }.map(\.base.origin)
        let known = Self.publicHosts.flatMap { host in
            [UpstreamOrigin(scheme: .https, host: host), UpstreamOrigin(scheme: .http, host: host)]
        }
        forPrivate = Asked(
            list: chosen,
            keptFrom: Set(others + known).subtracting(chosen.upstreams.map(\.base.origin)))
        remote = configuration.remote
        // A parent may also be listed in go.upstreams.
        let hosts = all.entries.filter { configuration.remote.parents.contains($0.upstream.base) }
        forParentHosted = Asked(list: UpstreamList(hosts))
    }

    /// Returns the upstreams for private modules: those marked private, those with credentials, those whose
    /// host matches a private pattern, and all others of the same site. If there are none, returns all
    /// upstreams that are not known to be public.
    private static func meantForPrivate(_ configuration: GoModuleConfiguration) -> UpstreamList {
        let entries = configuration.upstreams.entries.filter { entry in
            if entry.upstream.isParent { return false }
            return configuration.takesPrivate[entry.upstream]
                ?? !publicHosts.contains(entry.upstream.base.origin.host)
        }
        let meant = entries.filter { entry in
            let own = try? ModulePath(entry.upstream.base.origin.host)
            return configuration.takesPrivate[entry.upstream] == true
                || configuration.logins.contains(entry.upstream)
                || own.map(configuration.privateModules.matches) == true
        }
        guard !meant.isEmpty else { return UpstreamList(entries) }
        let chosen = Set(meant.map(\.upstream))
        let site =
            meant.map(\.upstream.base.origin.host)
            + configuration.privateModules.patterns.map { String($0.text.prefix { $0 != "/" }) }
        // If the selected upstreams have local addresses too, a local address does not distinguish an
        // upstream.
        let addressesTell = !meant.contains { $0.upstream.base.origin.isLocalAddress }
        return UpstreamList(
            entries.filter { entry in
                let origin = entry.upstream.base.origin
                if chosen.contains(entry.upstream) { return true }
                if origin.isLocalAddress { return addressesTell }
                return !origin.host.contains(".")
                    || site.contains { RegistrableDomain.isShared($0, origin.host) }
            })
    }

    func asked(for module: ModulePath) -> Asked {
        if isHosted(module) { return Asked(list: UpstreamList([])) }
        if let own = git.first(where: { $0.modules.matches(module) }) { return own.asked }
        if remote.atParents.matches(module) { return forParentHosted }
        return privateModules.matches(module) ? forPrivate : forPublic
    }

    /// Returns whether this node's own configuration sets the source of the module.
    func isConfigured(_ module: ModulePath) -> Bool {
        privateModules.matches(module) || isHosted(module) || isFromGit(module)
    }

    /// Returns whether another node hosts the module and this node cannot fetch it from there. No upstream
    /// may be queried for such a module.
    func isReserved(_ module: ModulePath) -> Bool {
        remote.isHashed(module) && !isConfigured(module) && !remote.atParents.matches(module)
    }

    /// Returns whether the module is published to this node, and so never requested from an upstream.
    package func isHosted(_ module: ModulePath) -> Bool { hosted.contains { $0.matches(module) } }

    /// Returns whether this node, a parent or a peer hosts the module.
    func isHostedAnywhere(_ module: ModulePath) -> Bool {
        isHosted(module) || remote.atParents.matches(module) || isReserved(module)
    }

    /// Returns whether the module comes from a git repository.
    func isFromGit(_ module: ModulePath) -> Bool { git.contains { $0.modules.matches(module) } }

    /// Returns whether upstreams exist but none may be queried for the module because it is private.
    func isWithheldFromUpstreams(_ module: ModulePath) -> Bool {
        asked(for: module).list.entries.isEmpty && !forPublic.list.entries.isEmpty
    }

    /// A notice for the operator, or nil if every upstream is queried for every module.
    package var notice: String? {
        let (all, meant) = (forPublic.list.upstreams, forPrivate.list.upstreams)
        let fromGit = Set(git.flatMap(\.modules.patterns) + hosted.flatMap(\.patterns))
        guard !privateModules.patterns.allSatisfy(fromGit.contains), meant.count < all.count else {
            return nil
        }
        let others = all.filter { !meant.contains($0) }.map(\.name).joined(separator: ", ")
        let key = "set private = true or false in a [[go.upstream]] to change this"
        guard !meant.isEmpty else {
            return
                "modules matching go.private are not requested from any upstream, including \(others); \(key)"
        }
        return
            "modules matching go.private are requested only from \(meant.map(\.name).joined(separator: ", ")), "
            + "never from \(others); \(key)"
    }
}

extension UpstreamOrigin {
    /// Whether the host is a loopback address or a non-public address such as `10.0.0.5`.
    fileprivate var isLocalAddress: Bool { isLoopback || NetworkAddress(host).map { !$0.isPublic } ?? false }
}
