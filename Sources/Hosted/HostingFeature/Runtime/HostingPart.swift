import Gossip
import HostedLog
import HostingConfig  // keep
import Logging
import NodeConfig
import NodeRuntime
import Prefetch
import StatusReport
import Support

/// Hosting in a running node.
struct HostingPart: NodePart {
    private let host: HostedStore
    private let pins: ManagedPins
    private let node: NodeID
    private let logger: Logger

    init(_ persistent: PersistentComponents) {
        host = HostedStore.of(persistent)
        pins = persistent.pins
        node = persistent.nodeKey.id
        logger = persistent.output.logger("hosting")
        persistent.metrics.webhooks.set { [webhooks = host.webhooks] in webhooks.counts }
    }

    func addRoutes(to routes: inout NodeRoutes, for serving: ServingComponents) {
        routes.addAdminCalls(of: host.service, for: serving)
        routes.pageSources.pushTime = { [hosted = host.service.content.hosted] repository, reference in
            let key = (try? Digest(parsing: reference)).map { HostedKey.manifest(repository: repository, $0) }
            let record = hosted.read { $0.record(key ?? .tag(repository: repository, reference)) }
            return record.flatMap { $0.value == nil ? nil : $0.pushTime / 1000 }
        }
    }

    func addStatus(to status: inout NodeStatus) async {
        if let check = await host.service.space.check() { status.checks = (status.checks ?? []) + [check] }
    }

    func prepare(_ next: ServingComponents) async throws {
        try await host.service.content.configure(next.configuration.hostedTables(of: node))
    }

    func finishReload(_ configuration: NodeConfiguration) async { await host.health.configure(configuration) }

    func handle(_ event: NodeEvent) {
        if case .serving(let serving) = event { host.webhooks.configure(serving.configuration.webhooks) }
    }

    func run(in node: RunningNode) async {
        async let cache: Void? = host.bucketCache?.run()
        await host.health.run()
        await cache
    }

    func maintain(_ serving: ServingComponents) async {
        async let webhooks: Void = host.webhooks.run(
            serving.configuration.webhooks, secrets: serving.secrets.webhooks, client: serving.clients.client)
        async let sharing: Void = sharePins()
        await host.service.maintain()
        _ = await (webhooks, sharing)
    }

    /// Keeps the operator's pins in the store and in the hosted log in line until the task is cancelled. Only the store
    /// has those from an earlier release or its backup, and only the log knows that another node removed one.
    private func sharePins() async {
        let content = host.service.content
        guard !content.tables.isEmpty else { return }
        await content.replicator.waitUntilReady()
        var seen = 0
        var due = ContinuousClock.now
        await PeriodicTask.run(every: .seconds(1)) {
            let changes = content.hosted.read { $0.protections.pinChanges }
            guard changes != seen || due <= .now else { return }
            seen = changes
            due = .now + .seconds(60)
            do { try await pins.removeOperatorPins { try await content.adopt(pins: $0) } } catch {
                if !Task.isCancelled {
                    logger.error("failed to share this node's pins with other nodes: \(error)")
                }
            }
        }
    }

}
