import FleetModel

/// A node switches its tags only to a complete revision, in the window, and to a candidate only at a canary.
extension SimulatedNode {
    /// True if the window is open, or if the node has only its own clock.
    func mayBeOpen(windowOf revision: Rollout) -> Bool {
        !memory.knowsTime || revision.delivery.hours?.contains(context.zone.weekTime(at: world.now)) != false
    }

    func checkSwitch(to revision: Rollout) {
        let active = history.active[revision.name]
        guard active?.content != revision.content else { return }
        let isReleased = context.releases.revision(revision.id, of: revision.name)?.isReleased == true
        world.expect(
            .canaries, isReleased || site.labels.contains(SimulatedOperator.canaryLabel),
            "\(name) serves \(revision.summary), but is no canary")
        // A new machine has nothing to serve, so it does not wait.
        let isNewMachine = active == nil && isReleased && disk.initial?.contains(revision.name) == true
        let joinsItsSite = memory.seenAtNeighbors[revision.name]?.contains(revision.id) == true
        world.expect(
            .windows, isNewMachine || joinsItsSite || mayBeOpen(windowOf: revision),
            "\(name) switches to \(revision.summary) outside the window")
    }

    func checkFetch(of missing: BuildSet, measuredSpace: Int) {
        let unexcused = missing - history.excused
        world.expect(
            .consistentTags, unexcused.count <= max(0, measuredSpace), "\(name) fetches what does not fit")
    }

    /// Whether each tag points to the revision's build, or is another rollout's. `checkTagOwners` says which must win.
    func hasTags(of activation: NodeHistory.Activation) -> Bool {
        activation.builds.elements.allSatisfy { build in
            store.tags[build.tag] == build
                || SimulatedOperator.rollouts.contains {
                    $0 != activation.name && mayOwn(build.tag, rollout: $0)
                }
        }
    }

    /// A rollback from a neighbor wins its tags before the node has the manifests to which they have to point.
    private func mayOwn(_ tag: Build.Tag, rollout: String) -> Bool {
        if let target = store.tags[tag], history.everActive[rollout]?.contains(target) == true { return true }
        guard let active = history.active[rollout] else { return false }
        return active.builds[tag] != nil && !history.switched.contains(rollout)
    }

    /// Call it after a switch: each tag that has moved must belong to a revision whose other tags are switched too.
    func checkTagsMoveTogether(_ moved: [Build], activating incoming: Rollout?) {
        for build in moved where incoming?.content.builds.contains(build) != true {
            let isWhole = history.active.values.contains { $0.builds.contains(build) && hasTags(of: $0) }
            world.expect(
                .consistentTags, isWhole, "\(name) serves \(build) with the other tags of another revision")
        }
    }

    /// Whether the tags of a new machine point to a revision that is not active yet.
    var isSwitchingEarly: Bool { store.holds.contains { !$1.tagged.isEmpty && history.active[$0] == nil } }

    func isStored(_ activation: NodeHistory.Activation) -> Bool {
        activation.revision.delivery.replicas != nil
            || (store.layers + history.excused).contains(activation.builds)
    }

    mutating func checkAfterStep() {
        let dropped = history.held - store.held
        history.held = store.held
        if !dropped.isEmpty {
            checkActiveIsHeld(dropping: dropped)
            checkLastGoodIsHeld(dropping: dropped)
            for active in claims where awaitsHold(active.name) { history.excused += active.builds & dropped }
        }
        guard store.changes != history.checkedChanges else { return }
        history.checkedChanges = store.changes
        for active in claims where history.switched.contains(active.name) {
            let hasAllTags = active.builds.elements.allSatisfy { store.tags[$0.tag] != nil }
            world.expect(
                .consistentTags, hasAllTags, "\(name) lets a tag of \(active.name) follow the upstream")
            world.expect(
                .consistentTags, isStored(active), "\(name) lacks a part of \(active.revision.summary)")
        }
    }
}
