import FleetModel
import FleetPlan
import Support

/// What this node offers to the client nodes that report to it.
extension Reporter {
    /// Whether this node has been offered the rollout's list if it targets the site.
    func wouldHaveList(of name: String) -> Bool {
        let (status, current) = (link.status.value, environment.value)
        // A neighbor passes no offers on, and a regional parent may not have the list yet.
        let hasOffers = status.contacts.contains { uplink, contact in
            contact == .accepted && !uplink.isNeighbor && (uplink.isSealed || current.sealedLink == nil)
        }
        return status.rejections[name] == nil && (hasOffers || !current.hasHeadOffice)
    }

    /// Returns nil if the node has no list of the rollout.
    /// - Parameter clientRevision: the `id` of the client node's active revision, if it has one.
    func releaseOffer(of name: String, clientRevision: UInt64?) -> ReleaseOffer? {
        guard let signed = library.lists.value[name] else { return nil }
        let current = environment.value
        let list = signed.rollout
        var view = SiteView(node: key.id, name: current.name, site: current.site)
        guard signed.signer != key.id else {
            view.time = clock.weekTime(in: current.timeZone)
            return ReleaseOffer(publishing: list, clientRevision: clientRevision, view)
        }
        let entry = agent.progress.value.report(on: [(list, false)], rejections: [:])[name]
        return ReleaseOffer(
            installing: list, installed: runs.records.records.value[name],
            settledRevision: agent.settledRevision(of: name),
            progress: entry?.progress ?? RolloutProgress(.pending), view)
    }
}
