import ChunkStore
import GoModule
import GoProxyCore
import PullThrough
import Support
import Upstream

extension RequestedFile {
    /// The number of listed versions that are looked up in the peers' inventories.
    private static let lookupLimit = 100

    /// Returns whether a fresh list or `@latest` must be revalidated, because its newest version may be out of reach.
    ///
    /// go takes the newest listed version and never falls back to an older one. If an outage has begun unnoticed, it
    /// would fail although the zone has a version that works.
    func mayOfferUnavailableVersion(_ cached: NamedContent) async -> Bool {
        let coordinator = sources.coordinator
        guard resource.namesVersions, sources.isFresh(resource, cached.reference) else { return false }
        guard !sources.upstreams.isFromGit(resource.module), await dependsOnUpstream(cached) else {
            sources.dependableLists.insert(cached.reference, now: sources.pool.clock.now)
            return false
        }
        // A parent responds even if its own upstream is down.
        if sources.authoritativeUpstreams(about: resource.module).contains(where: \.isParent) { return true }
        if await sources.responds(about: resource.module) { return false }
        if isSilent { coordinator.outages.announce(upstream, to: coordinator.peers) }
        return true
    }

    /// Returns whether the node lacks the zip of the newest version, while it or a peer has that of another.
    private func dependsOnUpstream(_ cached: NamedContent) async -> Bool {
        let coordinator = sources.coordinator
        let listed = try? await cached.object.parsed(atMost: resource.limit) { [kind = resource.kind] in
            kind == .list
                ? VersionList.versions(in: $0) : [ModuleFileValidator.version(in: $0)].compactMap(\.self)
        }
        guard let listed, let newest = VersionList.newest(of: listed), let zip = zipName(newest),
            (try? await coordinator.store.peekReference(zip)) == nil
        else { return false }
        let module = try? await CachedModule(resource.module, in: coordinator) {
            admission.includes($0.access)
        }
        if module?.zips.isEmpty == false { return true }
        guard let peers = coordinator.peers else { return false }
        let names = listed.sorted().suffix(Self.lookupLimit).compactMap(zipName)
        let available = await peers.cached(names, isVerifiable: sources.check.hasDatabase(resource.module))
        return !available.isEmpty && !available.contains(zip)
    }

    private func zipName(_ version: ModuleVersion) -> ReferenceName? {
        try? ModuleFile(ModuleIdentity(path: resource.module, version: version), .zip).name
    }
}
