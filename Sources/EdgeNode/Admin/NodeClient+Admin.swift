import Bundles
import FoundationEssentials
import Gossip
import HTTPFront
import Holds
import NodeCluster
import NodeConfig
import Replication
import Retention
import Support

/// The calls of the admin API.
extension NodeClient {
    /// Returns the node's view of its cluster, or nil if it is not in a cluster.
    package func cluster() async throws -> ClusterSummary? {
        if isRemote { return try AdminProtocol.peers.output(in: await api(OperatorResponder.peersPath)) }
        return try await call(AdminProtocol.peers, .init())
    }

    /// Makes the node probe connectivity to and from each peer.
    package func connectivityProbes() async throws -> [ConnectivityReport] {
        try await result(AdminProtocol.probePeers, .init())
    }

    /// Makes the node apply the revocation list in its data directory.
    /// - Returns: false if the node is not in a cluster.
    package func applyRevocations() async throws -> Bool {
        try await result(AdminProtocol.applyRevocations, .init())
    }

    /// - Returns: the lines to show; none if the node is not in a cluster.
    func rotateKeys(force: Bool) async throws -> [String] {
        try await result(AdminProtocol.rotateKeys, .init(force: force))
    }

    /// Makes the node reload its configuration.
    func reload() async throws -> ReloadReport {
        try await result(AdminProtocol.reload, .init())
    }

    /// Returns the certificate that the node knows for a member, or nil if it knows none.
    func certificate(of node: NodeID) async throws -> NodeCertificate? {
        let bytes = try await result(
            AdminProtocol.getCertificate, .init(node: "\(node)"))
        var reader = WireReader(Array(bytes))
        return try? NodeCertificate(from: &reader)
    }

    /// Makes the node apply a member's root-signed certificate and pass it on to its peers.
    /// - Returns: false if the certificate is not newer than the known one.
    func apply(_ certificate: NodeCertificate) async throws -> Bool {
        let request = AdminProtocol.CertificateRequest(
            node: "\(certificate.node)", certificate: Data(certificate.encoded))
        return try await result(AdminProtocol.applyCertificate, request)
    }

    private func result<Input, Output: Codable>(
        _ call: AdminCall<Input, Output>, _ input: Input, progress: (WorkProgress) -> Void = { _ in }
    ) async throws -> Output {
        guard let result = try await self.call(call, input, progress: progress) else {
            throw CommandFailure(.unavailable, "the node stopped before it finished responding; see its log")
        }
        return result
    }
}

extension NodeClient: StoreAdministration {
    package func pin(_ pattern: String) async throws {
        if isRemote {
            _ = try await remotePins(.post, pattern: pattern)
            return
        }
        _ = try await result(AdminProtocol.pin, .init(pattern: pattern))
    }

    package func unpin(_ pattern: String) async throws -> Bool {
        if isRemote {
            return try AdminProtocol.unpin.output(in: await remotePins(.delete, pattern: pattern)) ?? false
        }
        return try await result(AdminProtocol.unpin, .init(pattern: pattern))
    }

    package func pins() async throws -> [String] {
        if isRemote { return try AdminProtocol.pins.output(in: await remotePins()) ?? [] }
        return try await result(AdminProtocol.pins, .init())
    }

    package func holds() async throws -> [Hold]? {
        if isRemote { return try AdminProtocol.holds.output(in: await remotePins()) }
        return try await call(AdminProtocol.holds, .init())
    }

    package func attribute(_ patterns: Set<String>, to owner: HoldOwner) async throws {
        if !isRemote {
            _ = try await result(AdminProtocol.attribute, .init(patterns: patterns, owner: owner))
        }
    }

    package func missing(_ contents: [String]) async throws -> [String] {
        try await result(AdminProtocol.missing, .init(contents: contents))
    }

    package func verify(
        _ progress: @escaping @Sendable (WorkProgress) -> Void
    ) async throws -> VerifySummary {
        try await result(AdminProtocol.verify, .init(), progress: progress)
    }

    package func checkIndex() async throws -> [String] {
        try await result(AdminProtocol.checkIndex, .init())
    }

    package func applyRetention(_ request: RetentionRequest) async throws -> RetentionReport {
        try await result(AdminProtocol.retention, request)
    }

    package func undelete(_ request: UndeleteRequest) async throws -> UndeleteReport {
        try await result(AdminProtocol.undelete, request)
    }

    package func collect(purges: Bool) async throws -> CollectSummary {
        try await result(AdminProtocol.collect, .init(purge: purges))
    }

    package func importing(
        _ request: ImportRequest, _ progress: @escaping @Sendable (WorkProgress) -> Void
    ) async throws -> ImportSummary {
        try await result(AdminProtocol.importing, request, progress: progress)
    }

    package func planExport(_ request: ExportRequest) async throws -> ExportSummary {
        try await result(AdminProtocol.planExport, request)
    }

    package func export(_ request: ExportRequest) async throws -> (byteCount: Int64, body: any BodyProducer) {
        let (byteCount, body) = try await file(AdminProtocol.export, request)
        guard let byteCount else {
            throw CommandFailure(.software, "the node did not report the size of the bundle")
        }
        return (byteCount, body)
    }

    package func inventory() async throws -> any BodyProducer {
        try await file(AdminProtocol.inventory, .init()).body
    }
}
