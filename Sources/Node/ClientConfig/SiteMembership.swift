import NodeConfig
import NodeTrust

/// The part of the refresh data from which clients learn which nodes were removed.
struct SiteMembership: Sendable {
    let id: String
    let isRemoved: Bool
    let removedIDs: [String]
    /// The last addresses of the removed nodes, by which clients recognize those that send no ID.
    let removedHosts: [String]
    /// Current nodes that the profile of a removed node may lack.
    let successors: [String]
    let hasServedClients: Bool

    init(_ enrollment: SiteEnrollment, _ observer: (any RemovalObserver)?) {
        let profile = enrollment.profile
        let isRemoved = profile.hasRemoved(enrollment.key) || observer?.isNotified == true
        let others = (profile.removedNodes ?? []).map(\.key).filter { $0 != enrollment.key }
        id = SiteRecord.Node.clientID(ofKey: enrollment.key)
        removedIDs = ((isRemoved ? [enrollment.key] : []) + others).map {
            SiteRecord.Node.clientID(ofKey: $0)
        }
        // Current nodes may have got these addresses since a removed node received its last profile.
        removedHosts = isRemoved ? [] : profile.removedNodesByHost.keys.sorted()
        successors = isRemoved ? observer?.successors ?? [] : []
        hasServedClients = isRemoved && observer?.hasServedClients == true
        self.isRemoved = isRemoved
    }
}
