import ChunkStore
import Logging
import ProxyFront
import PullThrough
import Routing
import StatusReport
import Upstream

extension RegistryNode {
    /// Runs a node that asks its only registry over real connections.
    /// - Parameters:
    ///   - endpoints: the registry's URLs, in the order in which they are asked.
    ///   - permitted: other servers that redirects may lead to.
    ///   - credential: what the node logs in with.
    ///   - isMirror: they may serve other registries too.
    static func running(
        at endpoints: [String], _ policy: TransferPolicy = TransferPolicy(), permitted: [String] = [],
        credential: UpstreamCredential? = nil, isMirror: Bool = false,
        settings: RegistryServerSettings = RegistryServerSettings(),
        _ body: (RegistryNode) async throws -> Void
    ) async throws {
        var policy = policy
        policy.retryPauses = [.milliseconds(1), .milliseconds(1)]
        policy.retryWindow = .zero
        try await TestRegistryClient.running(endpoints, permitted: permitted) { registry in
            registry.credential = credential.map { .fixed($0) }
            if isMirror { registry.aliases = [] }
        } _: { registry in
            let directory = TestNode.temporaryDirectory()
            defer { TestNode.remove(directory) }
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            let clock = TestClock()
            let metrics = Metrics()
            let audit = RecordingAudit()
            let store = try await ChunkStore.open(
                ChunkStore.Configuration(directory: directory), clock: clock.storeClock, logger: logger)
            let coordinator = FetchCoordinator(
                store: store, policy: policy, clock: clock.storeClock, metrics: metrics.content, audit: audit,
                logger: logger)
            let upstream = try Self.upstream("registry.test")
            let node = RegistryNode(
                store: store, coordinator: coordinator, host: nil,
                responder: RegistryResponder(
                    directory: try RegistryDirectory([upstream], defaultHost: upstream.host),
                    source: registry.client, coordinator: coordinator, access: ScriptedAccess(),
                    settings: settings, audit: audit, logger: logger),
                metrics: metrics, clock: clock, audit: audit)
            do {
                try await body(node)
                await store.close()
            } catch {
                await store.close()
                throw error
            }
        }
    }
}
