import FleetModel

/// The active release is kept, repaired and checked, whatever a newer one is waiting for.
extension SimulatedNode {
    /// A neighbor can choose a revision that this node does not hold until its next attempt.
    func awaitsHold(_ name: String) -> Bool {
        guard let active = history.active[name] else { return false }
        let earlier = history.activations[name]?.dropLast() ?? []
        let wasHeld = earlier.contains { $0.revision.id == active.revision.id && !$0.isGivenUp }
        return active.cause != .headOffice && !wasHeld && memory.outcomes[name] == nil
    }

    /// Call it when a step has ended the holds of some builds.
    func checkActiveIsHeld(dropping dropped: BuildSet) {
        for active in claims where !awaitsHold(active.name) {
            world.expect(
                .activeRelease, (active.builds & dropped).isEmpty,
                "\(name) gives up \(active.revision.summary)")
        }
    }

    /// Call it when the node deletes its record of a rollout.
    func checkRelease(of name: String) {
        if disk.lists[name]?.removed == false { world.note(.untargetedReleased, "\(self.name): \(name)") }
        world.expect(.activeRelease, !isEntitled(name), "\(self.name) releases \(name), which targets it")
    }

    /// The builds of an active revision that this node can serve only with the link.
    private func missingBuilds(of active: NodeHistory.Activation) -> BuildSet {
        let missing = active.builds - store.layers
        return active.revision.delivery.replicas == nil ? missing : missing - network.atNeighbors
    }

    /// The rollouts whose active revision the clients cannot pull without the link.
    fileprivate var faultyRollouts: [String] {
        claims.filter { deniesClients || !missingBuilds(of: $0).isEmpty }.map(\.name)
    }

    fileprivate func checkActiveIsRepaired() {
        for active in claims where active.revision.delivery.replicas == nil {
            let missing = missingBuilds(of: active)
            // A pass may have counted a shared build as missing while another rollout was repairing it.
            let sharesBuilds = claims.contains {
                $0.name != active.name && !($0.builds & active.builds).isEmpty
            }
            if sharesBuilds, store.freeSpace < active.builds.count { continue }
            let isRepairable = network.upstream.contains(missing) && missing.count <= store.freeSpace
            world.expect(
                .activeRelease, missing.isEmpty || !isRepairable,
                "\(name) does not repair \(active.revision.summary)")
        }
    }
}

extension SimulatedSite {
    /// Call it after two rounds in which nothing has disturbed the site.
    func checkActiveReleases(shown: FleetStatus.Site) {
        for index in running {
            let node = nodes[index]
            node.checkActiveIsRepaired()
            let isNodeOK = shown.nodes.contains { $0.name == node.name && $0.state == .ok }
            for rollout in node.faultyRollouts {
                // Another problem of the site must not stand in for this one.
                let isShown = !isNodeOK || shown.rollouts[rollout]?.state == .failed
                world.expect(
                    .activeRelease, isShown && shown.state != .ok,
                    "the head office does not show that \(node.name) cannot serve \(rollout)")
            }
        }
    }
}
