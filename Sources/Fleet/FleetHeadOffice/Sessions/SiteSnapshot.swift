import FleetModel
import FleetPlan
import FleetSite
import Gossip
import Support

/// What this node has for its sites at one moment.
struct SiteSnapshot: Sendable {
    /// Everything but the rollouts. It changes whenever the state of any site may have.
    struct Version: Sendable, Equatable {
        /// The same at all nodes of a head office that are synchronized.
        var configuration: UInt64
        var profiles: Int
        var isRenewable: Bool
        var isReplicated: Bool
    }

    let rollouts: [Rollout]
    let version: Version
    let environment: FleetEnvironment

    init(site: SiteService, office: HeadOffice, replicator: FleetReplicator) {
        environment = site.environment.value
        rollouts = site.library.rollouts.sorted { $0.name < $1.name }
        let (peers, configurations) = (environment.headOfficePeers, replicator.peerConfigurations.value)
        let own = replicator.configuration.value
        // Only a report can be forwarded, so uplinks need regular ones, unless they pull the presence of sites.
        let uplinks = Uplink.all(in: environment)
        let needsReports = uplinks.contains { uplink in
            guard case .member(let node) = uplink else { return true }
            return configurations[node] == nil
        }
        version = Version(
            configuration: configurations.values.reduce(UInt64(own)) { $0 + UInt64($1) },
            profiles: office.enrollment.profileVersion, isRenewable: !needsReports,
            isReplicated: !needsReports && !peers.isEmpty
                && peers.allSatisfy { uplinks.contains(.member($0.node)) })
    }

    /// Returns the hash of what a node has to know. It is the same for the nodes of a site.
    /// - Parameter resets: how often the nodes of the site have been asked to report again.
    func state(for report: NodeReport, of node: NodeID, profileHash: [UInt8]?, resets: Int) -> UInt64 {
        let site = environment.inventory.site(ofNode: "\(node)")?.identity ?? report.site
        // `Hasher` has a random seed, so each process has other states.
        var hasher = Hasher()
        hasher.combine(version.configuration)
        hasher.combine([version.isRenewable, version.isReplicated])
        hasher.combine(profileHash)
        hasher.combine(resets)
        for rollout in rollouts where rollout.removed || report.isRelay || rollout.targets(site) {
            hasher.combine(rollout.name)
            hasher.combine(rollout.serial)
        }
        return UInt64(truncatingIfNeeded: hasher.finalize())
    }
}
