import ChunkStore
import Logging
import NodeConfig
import OCI
import ProxyFront
import Selectors
import Support

/// The machine's mirrors from which the store's names were cached, and the content of `cached-sources.json`
/// (Sources/Node/state-formats.md). A name can mean other content at another source, so a change withholds it.
package struct CachedSources: Codable, Equatable, Sendable {
    /// Stands for the owner in the names of the withheld references. They are never restored.
    private static let owner = "source"
    private static let imageKinds: Set<Substring> = [
        "oci", "oci-former", "oci-part", "oci-subject", "oci-tags", "oci-referrers",
    ]

    /// The digest of the route that the node follows, for which `edgenode clients configure` waits.
    package private(set) var route: String?
    private var registries: [String: [String]] = [:]
    /// Nil for the public proxies, which all have the same content.
    private var modules: [String]?

    private init() {}

    private init(_ configuration: NodeConfiguration) {
        route = configuration.machineRoute?.digest
        for (host, sources) in configuration.machineRegistrySources { registries[host.text] = sources }
        if configuration.followsCompanyModuleProxy {
            modules = configuration.moduleProxies.upstreams.map(\.name)
        }
    }

    package static func path(in dataDirectory: String) -> String { dataDirectory + "/cached-sources.json" }

    /// Withholds the names whose source the configuration changes, and then records the new sources. An interrupted or
    /// failed call is repeated at the next start or reload.
    package static func follow(_ configuration: NodeConfiguration, in store: ChunkStore, logger: Logger) async
    {
        guard !configuration.isMachineRouteUnknown else {
            return logger.warning(
                "cannot read the machine's route, so only cached content is served; run: sudo edgenode clients configure",
                metadata: ["file": "\(MachineRoute.path(in: configuration.node.dataDirectory))"])
        }
        let file = StateFile(path(in: configuration.node.dataDirectory))
        let next = CachedSources(configuration)
        do {
            // Nil if the file is corrupt, so that any name may be from another source.
            let last = try await file.load().map { try? JSONCoding.decode(Self.self, from: $0) } ?? Self()
            guard last != next else { return }
            let count = try await store.withhold(for: owner) {
                $0.origin != .imported && !store.isHosted($0.digest) && next.changes($0.name, after: last)
            }
            if count > 0 {
                logger.notice(
                    "withheld the names that were cached before the machine's mirrors changed; clients fetch them again",
                    metadata: ["names": "\(count)"])
            }
            try await store.commitDurably()
            try await file.save(json: next)
        } catch {
            logger.warning("failed to record the sources of the cached names: \(error)")
        }
    }

    private func changes(_ name: ReferenceName, after last: CachedSources?) -> Bool {
        let subject = name.text.removing(prefix: "missing/") ?? name.text
        let parts = subject.split(separator: "/", maxSplits: 2)
        guard parts.count > 1 else { return false }
        if parts[0] == "go" { return last == nil || last?.modules != modules }
        guard Self.imageKinds.contains(parts[0]) else { return false }
        let registry = String(parts[1])
        return last == nil || last?.registries[registry] != registries[registry]
    }
}

extension NodeConfiguration {
    /// Whether the node has, or may have, taken a module proxy from its machine that is not one of the well-known public ones.
    package var followsCompanyModuleProxy: Bool {
        if isMachineRouteUnknown { return machineModuleProxies != nil }
        return machineModuleProxies?.upstreams.contains {
            !ModuleUpstreams.publicHosts.contains($0.base.origin.host)
        }
            ?? false
    }
}
