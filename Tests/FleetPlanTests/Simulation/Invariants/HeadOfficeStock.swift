import FleetModel

/// What the head office has released, it has, or shows as missing.
extension SimulatedHeadOffice {
    /// The builds that a site may need: those of the newest revision, of the released one, and of the next rollback.
    private func promisedBuilds(of list: Rollout) -> BuildSet {
        let lineage = history[list]
        let released = lineage.revisions.last(where: \.isGood)?.content
        let earlier = hasAllRecords ? [released, lineage.rollbackTarget] : [list.releasedRevision?.content]
        return earlier.reduce(list.content.builds) { $0 + ($1?.builds ?? BuildSet()) }
    }

    /// Call it when the head office has had the time to fetch.
    func checkStock(for sites: [SimulatedSite]) {
        for list in lists {
            let promised = promisedBuilds(of: list)
            for site in sites {
                let missing = promised - stock[site.context.platform]
                guard !missing.isEmpty, list.targets(site.profile.site) else { continue }
                world.note(.stockMissing)
                world.expect(
                    .headOfficeStock, world.hasFaults || (missing & registry.available).isEmpty,
                    "the head office does not fetch \(missing) of \(list.name) for \(site.name)")
                let shown = stock.shownAsMissing(of: list)
                world.expect(
                    .headOfficeStock, missing.elements.allSatisfy { shown.contains("\($0)") },
                    "the head office does not show that it lacks \(missing) of \(list.name) for \(site.name)")
            }
        }
    }
}
