import FleetModel
import FleetPlan
import FleetSite
import Support

/// What this node has for its client nodes at one moment. It is the same for all of them.
struct ClientSessionState: Sendable {
    /// Changes when the name table may have changed.
    let configuration: UInt64
    /// Changes when a profile or a release may have changed, and with an outage.
    let hash: UInt64

    init(site: SiteService, replicator: FleetReplicator) {
        configuration = UInt64(replicator.configuration.value)
        var hasher = Hasher()
        hasher.combine(configuration)
        hasher.combine(site.environment.value.node.clientProfileChanges.value)
        hasher.combine(site.hasOutage)
        for name in site.library.lists.value.keys.sorted() {
            // No revision has the ID 0, so this is the offer to a client node that waits for the window.
            guard let offer = site.releaseOffer(of: name, clientRevision: 0) else { continue }
            hasher.combine(name)
            hasher.combine(offer.isTargeted)
            hasher.combine(offer.active?.id)
            hasher.combine(offer.order)
            hasher.combine(offer.isChecked)
            hasher.combine(offer.obstacle)
            hasher.combine(offer.retry)
        }
        hash = UInt64(truncatingIfNeeded: hasher.finalize())
    }
}
