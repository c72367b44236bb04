import FleetModel
import FleetPlan
import OCI
import SiteClients

extension FleetEnvironment {
    /// Has the clients' pulls attributed to a rollout's active revision, or to none.
    /// - Parameter isNew: false at the node's start, when clients may have pulled the revision unobserved.
    func watchPulls(of rollout: String, _ installed: InstalledRollout?, isNew: Bool) async {
        guard let installed else { return node.clients.stopWatching(rollout) }
        await node.clients.watch(
            installed.active.content, after: installed.previous?.content, of: rollout, isNew: isNew,
            resources: (try? installed.active.content.resources(prefetcher)) ?? [:], prefetcher)
    }

    /// The platforms for which this node fetches any release: its own or the configured ones, and those of its clients.
    package var sitePlatforms: SitePlatforms {
        SitePlatforms(site, (settings.platforms + node.clients.allAddedPlatforms).map(\.description))
    }

    /// Returns the platforms that the clients of a release pull, if `fleet.platforms` keeps them from being added.
    func unlistedPlatforms(for content: Rollout.Content, of rollout: String) -> [Platform] {
        guard !prefetcher.platforms.isEmpty, let resources = try? content.resources(prefetcher),
            !resources.isEmpty
        else { return [] }
        return node.clients.unlistedPlatforms(for: rollout, resources)
    }

    /// Returns the platforms that the clients of a release add to those of the configuration.
    func addedPlatforms(for content: Rollout.Content, of rollout: String) -> [Platform] {
        guard let resources = try? content.resources(prefetcher), !resources.isEmpty else { return [] }
        return node.clients.addedPlatforms(for: rollout, resources)
    }
}
