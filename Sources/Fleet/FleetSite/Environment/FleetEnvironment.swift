import Access
import Bandwidth
import DeltaTransfer
import FleetConfig
import FleetModel
import FleetPack
import FleetPlan
import FleetRelay
import Gossip
import HTTPFront
import NodeConfig
import NodeTrust
import OCI
import PeerExchange
import Prefetch
import Routing
import SiteClients
import Support
import Upstream
import Workloads

/// The inventory of sites. It is empty unless this node is a head office.
package protocol InventorySource: Sendable {
    var directory: SiteDirectory { get }
    var isEmpty: Bool { get }
}

/// The cluster as this node sees it.
package protocol FleetCluster: Sendable {
    var gossip: GossipService { get }
    var network: PeerNetwork { get }
    /// Where the site's other nodes reach this one.
    var advertisedAddress: String? { get }

    /// Returns the peers whose inventories list a part.
    func holders(of part: Prefetcher.Part) async -> [NodeID]
    /// Returns when the content of an enrolled site's other nodes is known, or they have had their time.
    func waitForNeighbors() async
    /// Makes `waitForNeighbors` try the nodes that were unreachable once more, after this node was offline.
    func recheckNeighbors()
    func savedRevocations() async -> RevocationList?
    /// Whether the member was a pod of this head office, which now has fewer replicas.
    func isScaledDown(_ member: MemberView) -> Bool
}

/// The components that the fleet uses for the node's whole run.
package protocol FleetNode: Sendable {
    var key: NodeKey { get }
    var clock: FleetClock { get }
    var cluster: (any FleetCluster)? { get }
    var inventory: any InventorySource { get }
    var deltas: DeltaService { get }
    var keeper: ImageKeeper { get }
    var pins: ManagedPins { get }
    var link: LinkBytes { get }
    var clients: ClientMonitor { get }
    var linkChannel: LinkChannel { get }
    /// Where client nodes reach this node, as `host:port`. Nil if it cannot serve any.
    var clientListener: String? { get }

    /// Counts the changes to the profiles of client nodes, and their removals.
    var clientProfileChanges: Watched<Int> { get }

    /// Returns the profile of the client node that has sent a request.
    func clientProfile(for request: Request) async throws -> ClientProfile
    func hasRemoved(clientNode: NodeID) -> Bool
    /// Performs a verified request of the head office. The answer contains no secrets.
    func diagnose(_ query: DiagnosticQuery) async -> DiagnosticAnswer
}

/// How a client node stands with its site.
package enum SiteContact: Sendable { case answers, down, removed }

/// What the fleet needs from one version of the node's configuration.
package struct FleetEnvironment: Sendable {
    /// A client node's reports stay on the LAN, and a short interval shows soon that the machine is off.
    private static let clientNodeInterval = Duration.seconds(10)

    package let node: any FleetNode
    package internal(set) var prefetcher: Prefetcher
    package let access: AccessRules
    package let settings: FleetSettings
    /// Whether members may have this node as their parent.
    package let isClusterParent: Bool
    /// Whether this node follows the site's nodes, even if its enrollment is corrupt.
    package let isClientNode: Bool
    let clientEnrollmentID: String?
    let isMetered: Bool
    package let name: String
    let site: SiteIdentity
    let policy: any PolicyControl
    package let transport: any UpstreamTransport
    /// Nil unless the node's first parent has a URL, because the tunnel to a member cannot carry a request body.
    let packLink: PackLink?
    /// The parents that have a URL.
    let parents: [Upstream]
    /// Whether members that set `cluster.parent` are this node's parents.
    let usesClusterParents: Bool
    /// The profile that this configuration includes, if the node is enrolled.
    let profile: ProfileView?
    let settingsView: SettingsView
    /// The digest of the profile's settings, if they are known.
    let offeredSettings: UInt64?
    /// The digest of the head office's settings that this configuration includes.
    let appliedSettings: UInt64
    /// The IANA time zone that the inventory assigns to this node's site.
    let timeZone: String?
    /// The registries that the parents may host; nil until they have said so.
    let parentRegistries: Set<String>?
    /// At an enrolled site: the keys of its nodes.
    let siteKeys: Set<String>?
    /// What the site's other nodes learn of the profile. Nil unless the node has one.
    let sharedProfile: NeighborState.Profile?
    /// Nil unless this node is enrolled, and its parents do not get the site's login.
    let sealedLink: SealedLink?
    /// The nodes to which sealed requests are sent, in the order of preference.
    let sealedRoutes: [Upstream]
    /// Whether the node trusts a signer that is not its head office's. A parent may then have rollouts of its own.
    let hasOwnSigners: Bool
    /// Saves the registries and modules that `edgenode clients update` gives to this machine's clients.
    package var publishClientSettings: @Sendable () async -> Void = {}
    /// Returns whether an upstream or a parent is down, given `SiteService.parentOutages`.
    package var hasUnreachableUpstream: @Sendable ([String: String?]) -> Bool = { _ in false }
    /// On a client node: the result of its last search for the site's nodes.
    package var siteContact: @Sendable () -> SiteContact = { .answers }
    /// On a client node: searches for the site's nodes if a request would.
    package var searchSite: @Sendable () async -> Void = {}

    package init(
        _ configuration: NodeConfiguration, name: String, node: any FleetNode, prefetcher: Prefetcher,
        access: AccessRules, policy: any PolicyControl, transport: any UpstreamTransport,
        link: (Upstream) -> PackLink
    ) {
        self.name = configuration.clientEnrollment?.name ?? name
        self.node = node
        self.prefetcher = prefetcher
        self.access = access
        self.policy = policy
        self.transport = transport
        isClientNode = configuration.mode.isClientNode
        clientEnrollmentID = configuration.clientEnrollment?.id
        var fleet = configuration.fleet
        if isClientNode { fleet.interval = min(fleet.interval, Self.clientNodeInterval) }
        settings = fleet
        isMetered = configuration.bandwidth.isMetered
        let defaultSite = Self.defaultSite(zone: node.cluster?.gossip.credentials.zone, node: name)
        site = SiteIdentity(
            name: settings.site.isEmpty ? defaultSite : settings.site, labels: settings.labels)
        parents = configuration.mode.parents.compactMap(\.upstream)
        packLink = configuration.mode.parents.first?.upstream.map(link)
        usesClusterParents = node.cluster != nil && configuration.mode.parents.contains(.cluster)
        isClusterParent = node.cluster != nil && configuration.cluster.isParent
        profile = Self.profileView(of: configuration)
        settingsView = SettingsView(configuration)
        offeredSettings = configuration.offeredSettings.map(SettingsLayer.digest(of:))
        appliedSettings = SettingsLayer.digest(of: configuration.distributed.layers.profile)
        let record = configuration.siteProfile?.site
        timeZone = record?.timeZone ?? configuration.clientEnrollment?.profile.timeZone
        sharedProfile = record.map { [offeredSettings] in NeighborState.Profile($0, settings: offeredSettings)
        }
        siteKeys = configuration.mode.isEnrolled ? Set(record?.nodes.map(\.key) ?? []) : nil
        let sealing = configuration.sealingEnrollment
        sealedLink = sealing.map { SealedLink(login: $0.login, profile: $0.profile) }
        sealedRoutes = sealing == nil ? [] : parents + configuration.directRoutes
        let signers = configuration.siteProfile?.signers ?? []
        hasOwnSigners = settings.trustedKeys.contains { !signers.contains("\($0)") }
        let names = configuration.inherited
        // A registry that is listed only for its credentials is not hosted.
        let hosts = names.registries.filter {
            $0 != NameTable.Registry(host: $0.host) || $0.host.isShort
                || names.defaultRegistry == .registry($0.host)
        }.map(\.host)
        parentRegistries = names.isComplete ? Set(hosts.filter { $0 != .dockerHub }.map(\.text)) : nil
    }

    private static func profileView(of configuration: NodeConfiguration) -> ProfileView? {
        if let hash = configuration.clientProfile?.hash { return ProfileView(hash: hash, baseHash: hash) }
        guard let enrollment = configuration.enrollment else { return nil }
        var view = ProfileView(hash: enrollment.profile.hash, baseHash: enrollment.profile.baseHash)
        view.isRemoved = enrollment.profile.hasRemoved(enrollment.key)
        view.lacksUnhashedFields = enrollment.profile.removedNodes == nil || enrollment.profile.voucher == nil
        return view
    }

    /// Returns the site of a node that does not name one.
    package static func defaultSite(zone: Zone?, node: String) -> String {
        zone.flatMap { $0 == .standard ? nil : $0.text } ?? node
    }

    package var clock: FleetClock { node.clock }
    package var profileHash: [UInt8]? { profile?.hash }
    package var inventory: SiteDirectory { node.inventory.directory }
    package var members: [MemberView] { node.cluster?.gossip.members ?? [] }
    package var reportPolicy: ReportPolicy { ReportPolicy(inventory: inventory, siteKeys: siteKeys) }
    package var hasHeadOfficeRoles: Bool { node.cluster?.gossip.roles.contains(.headOffice) == true }

    /// Whether this node knows a node from which it may get rollouts.
    var hasHeadOffice: Bool {
        !parents.isEmpty || usesClusterParents || members.contains { $0.roles.contains(.rollout) }
    }

    /// Whether the uplink's replies come from a node that signs this node's rollouts, and not from one that passes them on.
    func isHeadOffice(_ uplink: Uplink) -> Bool {
        switch uplink {
        case .sealed: true
        case .parent: siteKeys != nil && sealedLink == nil
        case .member(let node): trusts(node)
        case .neighbor: false
        }
    }

    /// The other nodes of the zone that are up.
    var neighbors: [MemberView] {
        let zone = node.cluster?.gossip.credentials.zone
        return members.filter { $0.zone == zone && $0.isUp }
    }

    /// The other nodes of this head office, also unreachable ones. Without an inventory, signers are independent.
    package var headOfficePeers: [MemberView] {
        guard hasHeadOfficeRoles, !node.inventory.isEmpty else { return [] }
        return members.filter { $0.roles.contains(.headOffice) && node.cluster?.isScaledDown($0) != true }
    }

    package func isHeadOfficePeer(_ node: NodeID) -> Bool { headOfficePeers.contains { $0.node == node } }

    /// Returns why the settings of a rollout are invalid, or nil.
    package static func defect(ofSettings text: String) -> String? {
        do { _ = try RolloutSettings(text) } catch { return "\(error)" }
        return nil
    }

    var trustedSigners: Set<NodeID> {
        Set(settings.trustedKeys + members.filter { $0.roles.contains(.rollout) }.map(\.node))
    }

    func trusts(_ signer: NodeID) -> Bool {
        settings.trustedKeys.contains(signer)
            || members.contains { $0.node == signer && $0.roles.contains(.rollout) }
    }
}

extension Roles {
    /// The inventory grants access to private content, so the role `rollout` alone is not enough to replicate it.
    package static let headOffice: Roles = [.rollout, .private]
}

extension MemberView {
    package var isUp: Bool { state == .alive || state == .suspect }
}
