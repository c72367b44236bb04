import FleetModel

/// Decides for which platforms a head office fetches the images of a rollout.
package struct FleetPlatforms: Sendable {
    /// The platforms of a site that has not reported its own. edgenode is packaged for these.
    private static let assumed = ["linux/amd64", "linux/arm64"]
    /// Sites choose what they report, so the number of platforms is bounded.
    private static let limit = 32

    /// A site may have several entries.
    package var sites: [SitePlatforms]
    /// The head office's own `fleet.platforms`, which count for every rollout.
    package var configured: [String] = []
    /// The head office as the site of its own clients.
    package var own: SitePlatforms?

    package init(_ sites: [SitePlatforms] = []) { self.sites = sites }

    /// Returns the platforms for all revisions of a rollout, sorted.
    package func platforms(of list: Rollout) -> [String] {
        let revisions = [list, list.releasedRevision].compactMap(\.self)
        func isTargeted(_ entry: SitePlatforms) -> Bool { revisions.contains { $0.targets(entry.site) } }

        let targets = sites.filter(isTargeted)
        var chosen = Set(configured)
        if targets.isEmpty || !targets.allSatisfy(\.areKnown) { chosen.formUnion(Self.assumed) }
        if let own, isTargeted(own) { chosen.formUnion(own.platforms) }

        let counts = Dictionary(targets.flatMap(\.platforms).map { ($0, 1) }, uniquingKeysWith: +)
        let mostUsed = counts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.prefix(Self.limit)
        return chosen.union(mostUsed.map(\.key)).sorted()
    }
}
