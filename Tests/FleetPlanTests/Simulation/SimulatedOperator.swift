import FleetModel

/// The person who runs commands at the head office and at the sites.
///
/// The rollouts `early` and `late` each bring the till to one ring of shops, and `kiosk` goes to all. All three contain the
/// proxy, so they share its tag.
struct SimulatedOperator {
    static let rollouts = ["early", "kiosk", "late"]
    static let canaryLabel = "canary=yes"

    let fleet: SimulatedFleet

    private var world: SimulatedWorld { fleet.world }
    private var office: SimulatedHeadOffice { fleet.office }

    static func tags(of rollout: String) -> [Build.Tag] { [rollout == "kiosk" ? .kiosk : .till, .proxy] }

    private static func usualTarget(of rollout: String) -> String {
        rollout == "kiosk" ? "shop-*" : "ring=\(rollout)"
    }

    func runRandomCommand() {
        world.advance(by: .seconds(10))
        guard let name = world.pick(Self.rollouts), let site = world.pick(fleet.sites) else { return }
        switch world.below(28) {
        case 0..<9: release(name)
        case 9..<11: changeDelivery(of: name)
        case 11..<14 where office.isUp: office.rollBack(name)
        case 14 where office.isUp: office.promote(name)
        case 15 where office.isUp: if world.chance(oneIn: 2) { remove(name) }
        case 16, 17: changeLabels(of: site)
        case 18: changeSettings(of: site)
        case 19: retry(name)
        case 20..<26: if let node = world.pick(site.running) { site.rollBack(name, on: node) }
        case 26, 27: undoRollback()
        default: break
        }
    }

    /// Pushes new builds, and rolls them out with random options.
    func release(_ name: String) {
        let tags = Self.tags(of: name)
        fleet.registry.push(tags[0], isBroken: world.fault(oneIn: 4))
        if world.chance(oneIn: 2) { fleet.registry.push(tags[1], isBroken: false) }
        create(name, randomDraft(for: name), hasSettings: world.chance(oneIn: 3))
    }

    /// Rolls out good builds to the usual sites, at once.
    func releaseFix(_ name: String) { releaseToUsualSites(name, isBroken: false, canaries: []) }

    /// Rolls out a build whose program fails, so that the sites wait for the canaries if those have a runner.
    func releaseBrokenCandidate(_ name: String) {
        releaseToUsualSites(name, isBroken: true, canaries: [SiteSelector(rawValue: Self.canaryLabel)])
    }

    private func releaseToUsualSites(_ name: String, isBroken: Bool, canaries: [SiteSelector]) {
        world.advance(by: .seconds(10))
        fleet.registry.push(Self.tags(of: name)[0], isBroken: isBroken)
        var draft = RolloutDraft()
        draft.delivery.targets = [SiteSelector(rawValue: Self.usualTarget(of: name))]
        draft.delivery.canaries = canaries
        create(name, draft, hasSettings: false)
    }

    private func create(_ name: String, _ draft: RolloutDraft, hasSettings: Bool) {
        guard office.isUp, fleet.registry.isUp else { return }
        let builds = Self.tags(of: name).map { fleet.registry[$0] }
        world.note(draft.delivery.canaries.isEmpty ? .release : .candidate, name)
        office.create(name, draft, Rollout.Content(builds, newestAllowed: hasSettings ? builds[0] : nil))
    }

    private func changeDelivery(of name: String) {
        guard office.isUp, let content = office.plan(for: name).current?.content else { return }
        world.note(.sameContentAgain, name)
        office.create(name, randomDraft(for: name), content)
    }

    private func randomDraft(for name: String) -> RolloutDraft {
        var draft = RolloutDraft()
        // A mistyped target leaves most sites out.
        let mistake = world.fault(oneIn: 10) ? ",shop-0" : ""
        draft.delivery.targets = [SiteSelector(rawValue: Self.usualTarget(of: name) + mistake)]
        if world.chance(oneIn: 2) { draft.delivery.canaries = [SiteSelector(rawValue: Self.canaryLabel)] }
        if world.chance(oneIn: 2) { draft.delivery.window = "22:00-10:00" }
        if world.chance(oneIn: 5) { draft.delivery.replicas = 1 }
        draft.canarySeconds = world.pick([0, 3600, RolloutDraft.manualPromotion]) ?? 0
        return draft
    }

    private func changeLabels(of site: SimulatedSite) {
        guard office.isUp else { return }
        var labels = site.profile.site.labels
        if world.chance(oneIn: 4) {
            labels = labels.count == 1 ? labels + [Self.canaryLabel] : [labels[0]]
        } else {
            labels[0] = labels[0] == "ring=early" ? "ring=late" : "ring=early"
        }
        world.note(.labelChange, "\(site.name): \(labels)")
        site.profile.site.labels = labels
        office.enroll(fleet.sites)
    }

    private func changeSettings(of site: SimulatedSite) {
        guard office.isUp else { return }
        world.note(.siteSettings, site.name)
        site.profile.settingsVersion += 1
        office.enroll(fleet.sites)
    }

    private func retry(_ name: String) {
        guard office.isUp, let list = office.plan(for: name).current else { return }
        office.retry(name)
        // A node cannot tell whether a client node waits for the retry or for its first run.
        for site in fleet.sites where !site.clientNodes.isEmpty {
            let active = site.nodes.compactMap { $0.history.active[name]?.builds }
            site.context.site.suspects.formUnion(
                active + [list, list.releasedRevision].compactMap { $0?.content.builds })
        }
        // A newer list that a site returns to a restored head office replaces the retry.
        let serials = fleet.sites.flatMap(\.nodes).compactMap { $0.disk.lists[name]?.serial }
        guard serials.allSatisfy({ $0 <= list.serial }) else { return }
        fleet.updateRunHistories { rollout, runs in
            if rollout == name, runs.last?.result == .failed { runs.isRetryOwed = true }
        }
    }

    private func undoRollback() {
        let rollbacks = fleet.sites.flatMap { site in
            site.context.site.rollbacks.keys.sorted().map { (site, $0) }
        }
        guard let (site, name) = world.pick(rollbacks), let node = world.pick(site.running) else { return }
        site.rollBack(name, on: node, isUndo: true)
    }

    private func remove(_ name: String) {
        office.remove(name)
        fleet.updateRunHistories { rollout, runs in if rollout == name { runs.isRetryOwed = false } }
        for site in fleet.sites { site.context.site.doubtRollback(of: name) }
    }

    /// Follows the advice of `edgenode fleet` until nothing should stand in the way of any rollout.
    func applyRemedies() {
        for name in Self.rollouts {
            world.advance(by: .seconds(10))
            guard let list = office.plan(for: name).current else { continue }
            let builds = list.content.builds
            if !(builds & fleet.registry.broken).isEmpty || !fleet.isObtainable(builds) {
                releaseFix(name)
                continue
            }
            office.promote(name)
            retry(name)
            for site in fleet.sites {
                let rolledBack = site.nodes.firstIndex { $0.memory.outcomes[name]?.state == .rolledBack }
                if let rolledBack { site.rollBack(name, on: rolledBack, isUndo: true) }
            }
        }
    }
}
