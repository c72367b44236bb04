import FleetModel

/// The head office shows a site as complete only if it serves the revision, and promotes only what the canaries have run.
extension SimulatedNode {
    var observation: NodeObservation {
        var observation = NodeObservation()
        for (name, active) in history.active {
            if hasTags(of: active), isStored(active) { observation.served[name] = active.content }
            if active.cause != .headOffice, memory.outcomes[name] == nil {
                observation.unreported.insert(name)
            }
            if runners[name]?.history.hasSucceeded(with: active.builds) == false {
                observation.unproven.insert(name)
            }
        }
        return observation
    }
}

extension SimulatedSite {
    /// The observations of the nodes whose reports decide the site's state.
    private func countedObservations(at office: SimulatedHeadOffice, _ shown: FleetStatus.Site)
        -> [NodeObservation]
    {
        let online = shown.nodes.filter { $0.state != .offline }.map(\.name)
        return nodes.filter { online.isEmpty || online.contains($0.name) }.map {
            office.observations[$0.id] ?? NodeObservation()
        }
    }

    func checkStatus(_ shown: FleetStatus.Site, at office: SimulatedHeadOffice) {
        let observations = countedObservations(at: office, shown)
        for list in office.lists where list.targets(profile.site) {
            let progress = shown.rollouts[list.name]
            world.expect(.truthfulStatus, progress != nil, "\(name) is not counted for \(list.name)")
            guard progress?.state == .complete else { continue }
            world.expect(
                .truthfulStatus, observations.allSatisfy { $0.mayBeComplete(list) },
                "\(name) is shown as complete, but does not serve \(list.summary)")
        }
    }

    func checkPromotion(of list: Rollout, _ shown: FleetStatus.Site, at office: SimulatedHeadOffice) {
        guard list.targets(profile.site), profile.site.labels.contains(SimulatedOperator.canaryLabel) else {
            return
        }
        let hasPassed = countedObservations(at: office, shown).allSatisfy {
            $0.unreported.contains(list.name) || $0.mayBeComplete(list) && !$0.unproven.contains(list.name)
        }
        world.expect(.canaries, hasPassed, "\(list.summary) is promoted before it has passed at \(name)")
    }
}
