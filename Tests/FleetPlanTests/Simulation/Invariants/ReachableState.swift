import FleetModel
import FleetPlan

/// Shared tags fail no site, a rollback wins, and a rollout that no longer targets a site claims nothing there.
extension SimulatedNode {
    /// Whether the rollout targets the site, and the node has had the time to notice.
    func isEntitled(_ name: String) -> Bool {
        history.targeted.contains(name) && !history.lapsed.contains(name)
    }

    /// The active revisions of the rollouts that target the site.
    var claims: [NodeHistory.Activation] {
        SimulatedOperator.rollouts.compactMap { isEntitled($0) ? history.active[$0] : nil }
    }

    /// Checks that each tag follows the newest rollback, or else the newest revision. Call it when the node is idle.
    /// - Parameter siteRollbacks: the rollouts that are rolled back at the site. They and the rollbacks of the head office
    ///   may win in any order, which depends on the node's clock.
    private func checkOwner(
        of tag: Build.Tag, among rivals: [NodeHistory.Activation], siteRollbacks: [String]
    ) {
        let ranked = rivals.compactMap { rival in
            context.releases.revision(rival.revision.id, of: rival.name).map { (rival: rival, truth: $0) }
        }.sorted { $0.truth.created > $1.truth.created }
        let rollbacks = ranked.filter { $0.truth.isRollback || siteRollbacks.contains($0.rival.name) }
        let owners = siteRollbacks.isEmpty ? Array((rollbacks + ranked).prefix(1)) : rollbacks
        let wanted = owners.compactMap { $0.rival.builds[tag] }
        if Set(rivals.map { $0.builds[tag] }).count > 1 { world.note(.sharedTagDecided) }
        world.expect(
            .reachableState, rivals.isEmpty || wanted.contains { $0 == store.tags[tag] },
            "\(name) points \(tag) at \(store.tags[tag]?.description ?? "nothing"), not at \(wanted)")
    }

    /// - Parameter isSettled: whether every rollback at the site has had the time to reach this node, and to end.
    func checkTagOwners(isSettled: Bool) {
        guard !isSwitchingEarly else { return }
        for tag in Build.Tag.allCases {
            let rivals = claims.filter { $0.builds[tag] != nil }
            let names = rivals.map(\.name)
            let rolledBack = names.filter { context.site.rollbacks[$0] != nil }
            let isCertain =
                isSettled
                ? rolledBack.allSatisfy { context.site.rollbacks[$0]?.isBinding == true }
                : !names.contains(where: context.site.wasEverRolledBack)
            if isCertain { checkOwner(of: tag, among: rivals, siteRollbacks: rolledBack) }
        }
    }

    private func isKnownAsUntargeted(_ name: String) -> Bool { memory.outcomes[name]?.state == .untargeted }

    /// - Parameter rollouts: those whose settings deny the content of the rollout `name`.
    func checkDenial(of name: String, by rollouts: [String]) {
        for other in rollouts where other != name {
            world.expect(
                .reachableState, !isKnownAsUntargeted(other),
                "the settings of \(other), which no longer targets \(self.name), block \(name)")
        }
    }

    func checkResult(_ result: RolloutProgress, of list: Rollout) {
        checkRollbackNeedsNothing(result, of: list)
        guard !world.hasFaults, !store.isDiskFull, list.promoted,
            result.detail?.hasPrefix("not enough space") == true
        else { return }
        let claimed = store.holds.filter { !isKnownAsUntargeted($0.key) }.reduce(BuildSet()) {
            $0 + $1.value.builds
        }
        let needed = (claimed & store.layers) + list.content.builds
        world.expect(
            .reachableState, needed.count > store.capacity || (store.held - claimed).isEmpty,
            "\(list.name) lacks the space on \(name) that a rollout for other sites holds")
    }
}

extension SimulatedSite {
    /// Checks that the head office names each rollout that loses a tag here. Call it when all rollouts are complete.
    func checkNamedWinners(_ lists: [Rollout]) {
        let conflicts = TagConflicts(among: lists, at: [profile.site]).conflicts
        let served = nodes[0].store.tags
        func isServed(_ list: Rollout) -> Bool {
            list.content.builds.elements.allSatisfy { served[$0.tag] == $0 }
        }
        for list in lists where list.targets(profile.site) {
            let winner = conflicts.first { $0.loser == list.name }?.winner.rollout
            let isAsNamed =
                winner == nil
                ? isServed(list) : !isServed(list) && lists.contains { $0.name == winner && isServed($0) }
            world.expect(
                .reachableState, isAsNamed,
                "the head office says that \(list.name) loses a tag to \(winner ?? "none"), but \(name) serves \(served.values)"
            )
        }
    }
}
