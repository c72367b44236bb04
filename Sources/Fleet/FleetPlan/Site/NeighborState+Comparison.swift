import FleetModel

/// What a node with this state takes from another node of its site, apart from the rollbacks of `SiteAgreement`.
extension NeighborState {
    /// Returns the neighbor's profile if this node is cut off, and the neighbor has another one from the head office.
    package func newerProfile(of neighbor: NeighborState) -> Profile? {
        guard isConnected == false, neighbor.isConnected == true, let profile, var other = neighbor.profile
        else { return nil }
        // Only the head office may change the settings.
        other.settings = profile.settings
        return other == profile ? nil : other
    }

    /// Returns the names of the signed lists to fetch from the neighbor, in sorted order.
    package func newerLists(of neighbor: NeighborState) -> [String] {
        // A head office withholds the lists that a copy of its backup has signed, until an operator approves them.
        guard profile == nil || isConnected == false, !awaitsProfile(of: neighbor) else { return [] }
        let newer = neighbor.rollouts.filter { name, entry in
            rollouts[name].map { $0.serial < entry.serial } ?? entry.isTargeted
        }
        return newer.keys.sorted()
    }

    /// The labels and the time zone decide how to install a list, so they must not arrive after it.
    private func awaitsProfile(of neighbor: NeighborState) -> Bool {
        guard let profile, let other = neighbor.profile else { return false }
        let decidesAlike = profile.labels == other.labels && profile.timeZone == other.timeZone
        return !decidesAlike && neighbor.isConnected == true
    }

    /// Whether this node leaves the neighbor out when it ranks the replicas, because only this node can download.
    package func replaces(asReplica neighbor: NeighborState) -> Bool {
        isConnected == true && neighbor.isConnected == false
    }

    /// Returns the number of each revision that the neighbor serves, and that this node has yet to switch to.
    package func revisionsAhead(at neighbor: NeighborState) -> [String: Int] {
        var ahead: [String: Int] = [:]
        for (name, entry) in rollouts {
            guard let own = entry.standing, let other = neighbor.rollouts[name]?.standing, other.isServed
            else { continue }
            let isBehind =
                own.active == other.active
                ? !own.isServed : (own.order, own.active) < (other.order, other.active)
            if isBehind { ahead[name] = other.revision }
        }
        return ahead
    }
}

extension NeighborState.Entry {
    /// The entry of a node that installs the list.
    /// - Parameter isServed: whether the tags point to the record's active revision.
    package init(_ list: Rollout, installed: InstalledRollout?, site: SiteIdentity, isServed: Bool) {
        self.init(serial: list.serial, isTargeted: list.targets(site))
        if isTargeted { standing = installed?.standing(isServed: isServed) }
    }

    /// The entry for a record that the head office has kept.
    package init(kept record: ReleaseRecord) {
        self.init(serial: 0, isTargeted: true)
        standing = record
    }
}
