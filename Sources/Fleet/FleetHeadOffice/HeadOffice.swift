import AutoTLS
import Certificates
import FleetModel
import Gossip
import HostedLog
import Hosting
import HostingConfig
import NodeConfig
import OCI
import Prefetch
import Replication
import Support
import Upstream

/// The inventory and the hosted content of a head office, under one version of the configuration.
package struct HeadOffice: Sendable {
    let inventory: InventoryStore
    let enrollment: EnrollmentService
    private let hosting: HostingService
    private let tls: TLSDirectory
    private var offer = FailoverOffer()

    package init(
        _ configuration: NodeConfiguration, inventory: InventoryStore, enrollment: EnrollmentService,
        hosting: HostingService
    ) {
        self.inventory = inventory
        self.enrollment = enrollment
        self.hosting = hosting
        tls = TLSDirectory(dataDirectory: configuration.node.dataDirectory)
        offer.settings = SharedSettings(configuration)
        let replicas = configuration.registry.hosted.map(\.replicas) + configuration.go.hosted.map(\.replicas)
        offer.isReplicated = configuration.bucket.location != nil || !replicas.contains(1)
        offer.hosted = enrollment.hostedNames
        if configuration.access.settings.limitsSites { offer.limitsSites = true }
    }

    func failoverOffer() async throws -> FailoverOffer {
        var offer = offer
        offer.url = try await enrollment.ownURL()
        let host = try offer.url.map { try UpstreamURL(parsing: $0).origin.host }
        offer.isLoopback = HostName.loopback.contains { "\($0)" == host }
        let permitted = try await StateFile.onThread { [tls] in tls.permittedNames }
        if !permitted.isEmpty { offer.settings?.set("the names that the CA permits", permitted) }
        return offer
    }

    var hostedRepositories: [Repository] {
        hosting.content.hosted.read { $0.uses.groups.filter { $0.registry != nil } }.compactMap(\.repository)
    }

    /// Throws unless another node or the bucket has a hosted blob.
    func locate(blob digest: Digest, in repository: Repository) async throws {
        guard try await hosting.content.remoteBlob(digest, in: repository) == nil else { return }
        throw ContentFailure(.notFound, "\(repository)@\(digest) is on no node; push the image again")
    }

    /// - Parameter counted: nodes to leave out of the result. A report in progress can renew their holds.
    /// - Returns: the number of other nodes that had holds, or nil if nothing was released.
    func releaseHolds(ofSite name: String, counted: some Sequence<NodeID>) async throws -> Int? {
        let keys = counted.map { HostingNode($0, name: nil).key }
        return try await hosting.content.releaseHolds(ofSite: name)?.subtracting(keys).count
    }

    /// Protects the hosted images that a site's node needs. In the denied repositories, the earlier ones stay protected.
    func protect(_ patterns: [String], except denied: Set<String>, for signed: SignedReport) async throws {
        try await hosting.content.setUses(
            Set(patterns.map { "oci/" + $0 }), at: HostingNode(signed.node, name: signed.report.site.name),
            except: denied)
        try await hosting.retention.unreportedSites.remove("\(signed.node)")
    }
}
