import Gossip
import HostedLog
import Logging
import NodeCluster
import NodeConfig
import Replication
import StatusReport
import Support
import Synchronization

/// Computes the health of hosted content for the status and the metrics, and raises an alarm when content becomes
/// missing (docs/hosting.md).
package final class HostedHealthMonitor: Sendable {
    /// The parts of the node's status that concern hosted content.
    package struct Report: Sendable {
        /// Nil if the node hosts nothing.
        package var hosted: HostedStatus?
        package var registries: [String: NodeStatus.Registry.HostingStatus] = [:]
        package var modules: NodeStatus.Modules?

        package init(
            hosted: HostedStatus? = nil, registries: [String: NodeStatus.Registry.HostingStatus] = [:],
            modules: NodeStatus.Modules? = nil
        ) {
            (self.hosted, self.registries, self.modules) = (hosted, registries, modules)
        }
        /// The missing and the unavailable content, without a limit.
        fileprivate var unreadable: [HostedHealth.Problem] = []
        /// The time that the computation took.
        fileprivate var cost = Duration.zero
    }

    /// Counting replicas blocks for long if many are missing.
    package static let threads = Result { try BlockingPool(name: "health", threads: 1) }
    /// The most names in each list of the status.
    private static let listLimit = 20
    /// A report that took longer than this is cached.
    private static let cheap = Duration.milliseconds(20)
    /// The shortest time between two checks for the alarm.
    private static let interval = Duration.seconds(2)

    private let content: ReplicatedContent
    private let cluster: ClusterRuntime?
    private let logger: Logger
    private let configuration: Mutex<NodeConfiguration>
    /// Whether the node is a cluster member that runs standalone, which is reported as a problem of its own.
    private let isAlone: Bool
    private let cache = Mutex<(report: Report, tables: HostedTables, expiry: ContinuousClock.Instant)?>(nil)

    package init(
        _ content: ReplicatedContent, configuration: NodeConfiguration, cluster: ClusterRuntime?,
        logger: Logger
    ) {
        (self.content, self.cluster, self.logger) = (content, cluster, logger)
        self.configuration = Mutex(configuration)
        isAlone = cluster == nil && configuration.isClusterMember
        content.setClusterMember(cluster != nil || isAlone)
    }

    /// Applies a reloaded configuration, and logs the warnings about it.
    package func configure(_ configuration: NodeConfiguration) async {
        self.configuration.withLock { $0 = configuration }
        await logWarnings()
    }

    /// Returns the current report. One that was expensive to compute is reused for up to 30 seconds.
    package func report() async -> Report {
        if content.tables.isEmpty, content.hosted.read({ !$0.hasContent }) { return Report() }
        // Concurrent callers queue on the one thread, and find the result of the first in the cache.
        var report =
            (try? await Self.threads.get().run { self.cachedReport() })
            ?? Self.report(HostedHealth.unknown, tables: content.tables)
        report.hosted?.warnings = configuration.withLock { $0 }.hostingWarnings(as: membership)
        for registry in content.tables.registries {
            let nodes = content.nodesWithOtherRules(than: registry).joined(separator: ", ")
            guard !nodes.isEmpty else { continue }
            report.hosted?.warnings.append(
                .init(
                    "retention is paused in \(registry.host), because the rules or immutable_tags of \(nodes) differ from this node's",
                    remedy:
                        "give all nodes the same settings, or run `edgenode retention --forget NODE` if a node is gone for good"
                ))
        }
        return report
    }

    /// Logs the warnings about the configuration, and then raises alarms until the task is cancelled.
    package func run() async {
        await logWarnings()
        var (suspected, reported) = (Set<HostedKey>(), Set<HostedKey>())
        await PeriodicTask.run {
            let report = await self.report()
            if report.hosted?.isKnown != false {
                // News of a replica can arrive a moment after news of the push, so two checks must agree.
                let missing = report.unreadable.filter { $0.condition == .missing }
                let new = missing.filter { suspected.contains($0.key) && !reported.contains($0.key) }
                if let notice = HostedStatus.notice(missing: .init(new, limit: Self.listLimit)) {
                    logger.critical("\(notice)")
                }
                let hadReported = !reported.isEmpty
                suspected = Set(missing.map(\.key))
                // Missing content looks unavailable while a peer restarts, which must not repeat the alarm.
                reported = reported.union(new.map(\.key)).intersection(report.unreadable.map(\.key))
                if hadReported, reported.isEmpty, missing.isEmpty {
                    logger.notice("no hosted content is missing any more")
                }
            }
            return min(max(Self.interval, report.cost * 50), .seconds(60))
        }
    }

    private var membership: ReplicaMembership {
        cluster.map { ReplicaMembership($0.gossip.roles) } ?? (isAlone ? .unknown : .standalone)
    }

    private func logWarnings() async {
        guard let status = await report().hosted else { return }
        for notice in [status.unconfiguredNotice].compactMap(\.self) + status.warnings {
            logger.warning("\(notice)")
        }
    }

    private func cachedReport() -> Report {
        let (start, tables) = (ContinuousClock.now, content.tables)
        if let cached = cache.withLock({ $0 }), cached.tables == tables, start < cached.expiry {
            return cached.report
        }
        var report = Self.report(content.health(), tables: tables)
        report.cost = .now - start
        let expiry = ContinuousClock.now + min(report.cost * 10, .seconds(30))
        cache.withLock { [report] in $0 = report.cost > Self.cheap ? (report, tables, expiry) : nil }
        return report
    }

    private static func report(_ health: HostedHealth, tables: HostedTables) -> Report {
        guard !tables.isEmpty || !health.unconfigured.isEmpty else { return Report() }
        var report = Report(hosted: HostedStatus(health, limit: listLimit))
        report.unreadable = health.problems.filter { $0.condition != .underReplicated }
        for registry in tables.registries {
            let (name, isReplicated) = (registry.host.text, registry.replicas > 1)
            report.registries[name] = NodeStatus.Registry.HostingStatus(
                quota: registry.quota > 0 ? registry.quota : nil,
                replicas: isReplicated ? registry.replicas : nil,
                missingReplicas: isReplicated && health.isKnown ? health.shortBlobs[name] ?? 0 : nil)
        }
        if health.isKnown, let replicas = tables.modules.map(\.replicas).max(), replicas > 1 {
            report.modules = NodeStatus.Modules(
                versions: health.moduleVersions, replicas: replicas,
                missingReplicas: health.problems.count { $0.key.group.registry == nil })
        }
        return report
    }
}
