import FleetModel
import FleetPlan
import FleetSite
import Support

/// Derives the platforms of the fleet again only after a report or a change of the site list.
struct FleetPlatformCache {
    private static let settingKey = "fleet.platforms"

    private var version: (reports: Int, inventory: Int, members: Int)?
    private var sites: [SitePlatforms] = []

    mutating func platforms(of fleet: FleetService) -> FleetPlatforms {
        let environment = fleet.environment
        let inventory = fleet.office.value.inventory
        let current = (fleet.table.value.revision, inventory.generation, environment.members.count)
        if version.map({ $0 != current }) ?? true {
            version = current
            sites = fleet.reportedPlatforms + inventory.read(Self.distributedPlatforms)
        }
        var platforms = FleetPlatforms(sites)
        platforms.configured = environment.settings.listedPlatforms.map(\.description)
        platforms.own = environment.sitePlatforms
        return platforms
    }

    /// The platforms from `edgenode site config`, which a site that is offline has yet to report.
    private static func distributedPlatforms(in index: InventoryIndex) -> [SitePlatforms] {
        index.directory.sites.values.compactMap { site in
            let layers = index.settingsLayers(ofSite: site.id, labels: site.labels)
            // The canonical form of a TOML array of strings is JSON too.
            guard let value = layers.compactMap({ $0.values[settingKey] }).last,
                let names = try? JSONCoding.decode([String].self, from: Array(value.utf8))
            else { return nil }
            return SitePlatforms(site.identity, names)
        }
    }
}
