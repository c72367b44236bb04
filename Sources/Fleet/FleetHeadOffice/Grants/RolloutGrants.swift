import Access
import FleetModel
import FleetPlan
import FleetSite
import GoModule
import NodeTrust
import OCI
import Support
import Synchronization

/// The content that each enrolled site may pull because a rollout targets it, or because its scope lists it. A
/// regional parent may also pull the releases of the sites that report through it.
final class RolloutGrants: Sendable {
    typealias Records = Watched<[String: PublishedRollout]>

    private let library: RolloutLibrary
    private let records: Records
    private let parents: Watched<RegionalParents>
    private let resources = Mutex<[String: (serial: UInt64, resources: RolloutResources)]>([:])
    private let releases = Mutex<[String: RolloutReleases]>([:])
    private let patterns = Mutex<[String: ContentPattern]>([:])
    private let digests = ReleasedDigests()

    private init(_ library: RolloutLibrary, _ records: Records, _ parents: Watched<RegionalParents>) {
        self.library = library
        self.records = records
        self.parents = parents
    }

    /// Connects the environment's current access rules. Call it after each reload, which may also change aliases.
    static func connect(
        _ library: RolloutLibrary, _ records: Records, _ parents: Watched<RegionalParents>,
        to environment: Watched<FleetEnvironment>
    ) {
        let grants = RolloutGrants(library, records, parents)
        environment.value.access.connect(grants: { [weak environment] name in
            guard let current = environment?.value else { return SiteGrants(isLimited: true) }
            return grants.grants(ofSite: name, current)
        })
    }

    private func grants(ofSite name: String, _ environment: FleetEnvironment) -> SiteGrants {
        let inventory = environment.inventory
        guard let site = inventory.sites[name]?.identity else { return SiteGrants(isLimited: true) }
        let scope = inventory.scopes[name] ?? SiteScope()
        var grants = SiteGrants(isLimited: scope.mode.map { $0 == .rollouts })
        grants.patterns = scope.patterns.compactMap(pattern)
        grants.rollouts = { self.rollouts(for: [site]).map { self.resources(of: $0, environment) } }
        grants.relayedRollouts = {
            let sites = self.sites(behind: site, environment)
            return self.rollouts(for: sites).map { self.resources(of: $0, environment) }
        }
        grants.released = { self.released($0, to: site, environment) }
        return grants
    }

    private func sites(behind parent: SiteIdentity, _ environment: FleetEnvironment) -> [SiteIdentity] {
        let inventory = environment.inventory
        return parents.value.nodes(behind: parent.name).compactMap { inventory.site(ofNode: $0)?.identity }
    }

    private func rollouts(for sites: [SiteIdentity]) -> [Rollout] {
        library.rollouts.filter { rollout in sites.contains { rollout.targets($0) } }
    }

    /// Returns the revisions that have reached any of the sites, with the highest rank first.
    private func revisions(
        naming resource: AccessResource, at sites: [SiteIdentity], _ environment: FleetEnvironment
    ) -> [RolloutReleases.Revision] {
        let revisions = rollouts(for: sites).flatMap { rollout in
            let targeted = sites.lazy.filter { rollout.targets($0) }
            return releases(of: rollout, environment).revisions.filter { revision in
                revision.names(resource) && targeted.contains { revision.reaches($0) }
            }
        }
        return revisions.sorted { $0.rank > $1.rank }
    }

    private func pattern(_ text: String) -> ContentPattern? {
        if let known = patterns.withLock({ $0[text] }) { return known }
        let pattern = try? ContentPattern(text)
        patterns.withLock { $0[text] = pattern }
        return pattern
    }

    private func resources(of rollout: Rollout, _ environment: FleetEnvironment) -> RolloutResources {
        if let known = resources.withLock({ $0[rollout.name] }), known.serial == rollout.serial {
            return known.resources
        }
        let found = (try? rollout.namedContent.resources(environment.prefetcher)) ?? [:]
        resources.withLock { $0[rollout.name] = (rollout.serial, found) }
        return found
    }

    private func releases(of rollout: Rollout, _ environment: FleetEnvironment) -> RolloutReleases {
        if let known = releases.withLock({ $0[rollout.name] }), known.rollout == rollout { return known }
        let found = RolloutReleases(rollout, records.value[rollout.name], environment.prefetcher)
        releases.withLock { $0[rollout.name] = found }
        return found
    }

    private func released(_ resource: AccessResource, to site: SiteIdentity, _ environment: FleetEnvironment)
        -> ReleasedContent
    {
        let others = sites(behind: site, environment)
        let rollouts = rollouts(for: [site] + others).map { releases(of: $0, environment) }
        let own = revisions(naming: resource, at: [site], environment)
        let relayed = revisions(naming: resource, at: others, environment)
        let revisions = own + relayed
        // A site that waits for the canaries gets nothing of the candidate, but must be able to read its list.
        let needs =
            rollouts.compactMap { $0.resources[resource] } + revisions.compactMap { $0.resources[resource] }
        var content = ReleasedContent()
        content.grant = needs.isEmpty ? .nothing : needs.contains(true) ? .private : .public
        switch resource {
        case .repository(let repository) where content.grant == .private:
            var roots: [ReleasedDigests.Root] = []
            for (position, revision) in revisions.enumerated() {
                // A canary behind a parent pulls its candidate by digest, and the parent's other clients must not get it.
                let decidesTags = position < own.count || !revision.isForCanaries
                for image in revision.images[repository] ?? [] {
                    guard let digest = image.digest else { continue }
                    if decidesTags, let tag = image.tag, content.tags[tag] == nil {
                        content.tags[tag] = digest
                    }
                    roots.append(
                        .init(repository: image.repository, digest: digest, isPinned: revision.isPinned))
                }
            }
            content.contains = { [roots, digests, prefetcher = environment.prefetcher] in
                try await digests.contains($0, below: roots, prefetcher)
            }
        case .module(let path):
            for revision in revisions { content.versions.merge(revision.versions[path] ?? [:]) { $0 || $1 } }
            content.isBelowModule = needs.isEmpty && rollouts.contains { $0.hasModule(above: path) }
        default: break
        }
        return content
    }
}
