import FleetModel

/// A site behind a regional parent is a full site.
extension SimulatedSite {
    /// Call it when the fleet has settled.
    func checkProfileAndLists(_ lists: [Rollout], shown: FleetStatus.Site) {
        let invariant: Invariant = parent == nil ? .convergence : .regionalParent
        world.expect(
            invariant, shown.state != .offline, "the reports of \(name) do not reach the head office")
        for node in nodes where node.hasWAN {
            world.expect(invariant, node.disk.profile == profile, "\(node.name) lacks its labels or settings")
            for list in lists where list.targets(profile.site) {
                world.expect(
                    invariant, node.disk.lists[list.name]?.serial == list.serial,
                    "\(node.name) lacks \(list.summary)")
            }
        }
    }
}
