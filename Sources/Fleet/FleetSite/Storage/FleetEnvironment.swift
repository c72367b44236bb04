import Access
import Bandwidth
import FleetModel
import Gossip
import OCI
import PeerExchange
import Prefetch
import Support
import Upstream

/// What the fleet's components need from one version of the node's configuration.
package struct FleetEnvironment: Sendable {
    /// The cluster as this node sees it.
    package struct Cluster: Sendable {
        package let gossip: GossipService
        package let network: PeerNetwork
        /// Returns the peers whose inventories list a part.
        package let holders: @Sendable (Prefetcher.Part) async -> [NodeID]
        /// Whether members that set `cluster.parent` are this node's parents.
        package var usesParents = false
        package var isParent = false
        /// Returns the cluster's revocation list, as last saved.
        package var revocations: @Sendable () async -> RevocationList? = { nil }

        package init(
            gossip: GossipService, network: PeerNetwork,
            holders: @escaping @Sendable (Prefetcher.Part) async -> [NodeID]
        ) { (self.gossip, self.network, self.holders) = (gossip, network, holders) }

        /// The other members of this node's zone that are up.
        var neighbors: [NodeID] {
            let zone = gossip.credentials.zone
            return gossip.members.filter { $0.zone == zone && [.alive, .suspect].contains($0.state) }.map(
                \.node)
        }
    }

    package let name: String
    package let site: SiteIdentity
    package let prefetcher: Prefetcher
    package let access: AccessRules
    package let transport: any UpstreamTransport
    /// The parents that have a URL.
    package var parents: [Upstream] = []
    package var cluster: Cluster?
    package var policy: any PolicyControl = NoPolicy()
    package var trustedKeys: [NodeID] = []
    package var interval = Duration.seconds(30)
    package var hostedRepositories: @Sendable () -> [Repository] = { [] }
    /// Returns the head office's inventory.
    package var inventory: @Sendable () -> SiteDirectory = { SiteDirectory() }
    /// At the head office: records the cluster address that an enrolled node reports, and returns the hash of the
    /// node's current profile.
    package var checkIn: @Sendable (NodeID, _ address: String?) async -> [UInt8]? = { _, _ in nil }
    /// At a site: receives the hash of this node's current profile from each reply that has one.
    package var profileOffered: @Sendable ([UInt8]) -> Void = { _ in }
    /// At a site: the hash of the profile that this configuration includes.
    package var profileHash: [UInt8]?
    /// At a site: returns where its other nodes reach this one.
    package var clusterAddress: @Sendable () -> String? = { nil }
    /// The IANA time zone that the inventory assigns to this node's site.
    package var timeZone: String?
    /// Carried over from one configuration to the next.
    var clock = WindowClock()
    /// Returns the size of a layer's delta for a node that has certain blobs, or nil if it would be sent whole.
    package var deltaSize: @Sendable (Descriptor, Manifest, Repository, Set<Digest>) async -> Int64? = {
        _, _, _, _ in nil
    }
    /// Computes such a delta in advance.
    package var precomputeDelta: @Sendable (Descriptor, Manifest, Repository, Set<Digest>) async -> Void = {
        _, _, _, _ in
    }
    package var isWorthDelta: @Sendable (Descriptor) -> Bool = { _ in false }
    /// Estimates the disk space that the deltas of some missing parts take while they are applied.
    package var temporaryBytes: @Sendable ([Prefetcher.Part]) async -> Int64 = { _ in 0 }
    /// Returns why a part was just fetched whole although a base existed.
    package var wholeLayerReason: @Sendable (Prefetcher.Part) async -> String? = { _ in nil }
    package var siteReported: @Sendable () -> Void = {}
    package var inventoryExchange = InventoryExchange()
    package var failoverOffer: @Sendable () async throws -> FailoverOffer = { FailoverOffer() }
    /// Returns the content bytes that the node has received over the WAN since its start.
    package var wanBytes: @Sendable () -> Int64 = { 0 }
    package var reports = true
    package var requiresLogin = false
    /// At an enrolled site: the keys of its nodes.
    package var siteKeys: Set<String>?
    package var acceptsSettings = true
    /// Returns why distributed settings are invalid, or nil.
    package var settingsDefect: @Sendable (String) -> String? = { _ in nil }
    /// The registries that the parents may host; nil until they have said so.
    package var parentRegistries: Set<String>?
    /// Returns the reference names that `[keep]` needs, or nil if they are not known.
    package var keptNames: @Sendable () -> Set<String>? = { nil }
    /// Protects the hosted images that a site's node needs. In the denied repositories, the earlier ones stay protected.
    package var protect:
        @Sendable (_ patterns: [String], _ denied: Set<String>, _ report: SignedReport) async throws -> Void =
            {
                _, _, _ in
            }

    package init(
        name: String, site: SiteIdentity, prefetcher: Prefetcher, access: AccessRules,
        transport: any UpstreamTransport
    ) {
        (self.name, self.site, self.prefetcher) = (name, site, prefetcher)
        (self.access, self.transport) = (access, transport)
    }

    /// Returns the site of a node that does not name one.
    package static func defaultSite(zone: Zone?, node: String) -> String {
        zone.flatMap { $0 == .standard ? nil : $0.text } ?? node
    }

    var reportPolicy: ReportPolicy { ReportPolicy(inventory: inventory(), siteKeys: siteKeys) }

    /// Whether a rollout's window is open at this site. Without a window, it always is.
    func isOpen(_ hours: WeekHours?) -> Bool { hours.map { clock.isOpen($0, in: timeZone) } ?? true }

    var timeZoneProblem: String? {
        guard let timeZone, WindowClock.rules(of: timeZone) == nil else { return nil }
        return
            "windows stay closed, because this machine does not know the time zone \(timeZone); install tzdata"
    }

    func trusts(_ signer: NodeID) -> Bool {
        trustedKeys.contains(signer)
            || cluster?.gossip.members.contains { $0.node == signer && $0.roles.contains(.rollout) } == true
    }
}
