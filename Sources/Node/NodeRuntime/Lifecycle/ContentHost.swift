import ContentAdmin
import DeltaTransfer
import GoProxyCore
import Gossip
import Holds
import Logging
import NodeCluster
import NodeConfig
import OCIClient
import PeerExchange
import Problems
import ProxyFront
import PullThrough
import StatusReport
import Support

/// Content that has no upstream, as the cache sees it. Hosting provides it.
package protocol ContentHost: AnyObject, HostedContentAdmin {
    /// Returns what handles pushes and hosted repositories under one configuration.
    /// - Parameter source: the upstream registries.
    func imageHost(source: any RegistrySource, settings: RegistryServerSettings, logger: Logger)
        -> any ImageHost
    /// Returns what handles published modules under one configuration.
    func moduleHost(storingWith intake: ModuleImporter) -> any ModuleHost
    /// The names under which peers may request the host's own documents.
    var sharedNames: any NameSharing { get }

    /// Answers a peer's request about hosted content.
    func answer(_ request: [UInt8], from peer: PeerName) async -> PeerReply

    func hasModule(where matches: (String) -> Bool) -> Bool
    /// Calls `observer` when the set of hosted modules may have changed.
    func observeModules(_ observer: @escaping @Sendable () -> Void)

    /// Protects the hosted names that a holder uses from deletion at any node.
    func setUses(_ patterns: Set<String>, by owner: HoldOwner) async throws

    /// Whether no upstream could provide this blob again.
    func isOriginal(_ digest: Digest, names: [ReferenceName]) -> Bool

    /// The checks that the status lists beside those of the upstreams.
    var checks: [NodeStatus.Check] { get }
    /// Returns the health of the content, and sets its problems.
    func report() async -> HostedReport
}

/// The open store in which a `ContentHost` keeps its content.
package struct HostEnvironment: Sendable {
    package let configuration: NodeConfiguration
    package let coordinator: FetchCoordinator
    package let audit: any AuditLog
    /// Nil in a command.
    package var node: NodeID?
    /// The `NodeFiles` that a restore will install as its last step.
    package var restoredIdentity: [String: [UInt8]]?
    /// Nil in a command.
    package var deltas: DeltaService?
    /// Nil in a command, and outside a cluster.
    package var cluster: ClusterRuntime?
    /// Returns the logger with a label.
    package let logger: @Sendable (String) -> Logger

    package init(
        configuration: NodeConfiguration, coordinator: FetchCoordinator, audit: any AuditLog,
        node: NodeID? = nil, restoredIdentity: [String: [UInt8]]? = nil, deltas: DeltaService? = nil,
        cluster: ClusterRuntime? = nil, logger: @escaping @Sendable (String) -> Logger
    ) {
        self.configuration = configuration
        self.coordinator = coordinator
        self.audit = audit
        self.node = node
        self.restoredIdentity = restoredIdentity
        self.deltas = deltas
        self.cluster = cluster
        self.logger = logger
    }

    /// Whether a command has opened the store, because no node is running.
    package var isCommand: Bool { node == nil }
}
