import FoundationEssentials
import Gossip
import HTTPFront
import Holds
import NodeCluster
import NodeConfig
import OperatorAPI
import StatusReport
import Support

/// The calls of the admin API.
extension NodeClient {
    /// Returns the node's view of its cluster, or nil if it is not in a cluster.
    package func cluster() async throws -> ClusterSummary? {
        try await call(isRemote ? PinRoutes.peers : AdminProtocol.peers, .init()).cluster
    }

    /// Makes the node reload its configuration.
    package func reload() async throws -> ReloadReport {
        try await call(AdminProtocol.reload, .init())
    }

    /// Returns the certificate that the node knows for a member, or nil if it knows none.
    package func certificate(of node: NodeID) async throws -> NodeCertificate? {
        let reply = try await call(AdminProtocol.certificate, .init(node: "\(node)"))
        var reader = WireReader(Array(reply.certificate ?? Data()))
        return try? NodeCertificate(from: &reader)
    }

    /// Makes the node apply a member's root-signed certificate and pass it on to its peers.
    /// - Returns: false if the certificate is not newer than the known one.
    package func apply(_ certificate: NodeCertificate) async throws -> Bool {
        let request = AdminProtocol.CertificateRequest(
            node: "\(certificate.node)", certificate: Data(certificate.encoded))
        return try await call(AdminProtocol.certificate, request).changed == true
    }
}

extension NodeClient: StoreAdministration {
    package func pin(_ pattern: String) async throws {
        _ = try await call(isRemote ? PinRoutes.add : AdminProtocol.pin, .init(pattern: pattern))
    }

    package func unpin(_ pattern: String) async throws -> Bool {
        try await call(isRemote ? PinRoutes.remove : AdminProtocol.unpin, .init(pattern: pattern)).changed
    }

    package func pins() async throws -> [String] { try await pinList().pins }

    package func holds() async throws -> [Hold]? { try await pinList().holds }

    private func pinList() async throws -> AdminProtocol.PinList {
        try await call(isRemote ? PinRoutes.list : AdminProtocol.pins, .init())
    }

    package func attribute(_ patterns: Set<String>, to owner: HoldOwner) async throws {
        if !isRemote {
            _ = try await call(AdminProtocol.attribute, .init(patterns: patterns, owner: owner))
        }
    }

    package func missing(_ contents: [String]) async throws -> [String] {
        try await call(AdminProtocol.missing, .init(contents: contents))
    }

    package func verify(
        _ progress: @escaping @Sendable (WorkProgress) -> Void
    ) async throws -> VerifySummary {
        try await call(AdminProtocol.verify, .init(), progress: AdminEvent.reading(into: progress))
    }

    package func checkIndex() async throws -> [String] {
        try await call(AdminProtocol.checkIndex, .init())
    }

    package func collect(purges: Bool) async throws -> CollectSummary {
        try await call(AdminProtocol.collect, .init(purge: purges))
    }
}
