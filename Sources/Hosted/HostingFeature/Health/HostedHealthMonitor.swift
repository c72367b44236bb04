import Gossip
import Logging
import NodeCluster
import NodeConfig
import Problems
import Replication
import StatusReport
import Support
import Synchronization

/// Computes the health of hosted content for the status and the metrics, and sets its problems
/// (docs/hosting/hosting.md).
package final class HostedHealthMonitor: Sendable {
    private struct Report: Sendable {
        var status = HostedReport()
        /// The missing and the unavailable content, without a limit.
        var unreadable: [HostedHealth.Problem] = []
        /// The time that the computation took.
        var cost = Duration.zero
    }

    /// Counting replicas blocks for long if many are missing.
    package static let threads = Result { try BlockingPool(name: "health", threads: 1) }
    /// The most names in each list of the status.
    static let listLimit = 20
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
    private let missing = Mutex(MissingContent())

    package init(
        _ content: ReplicatedContent, configuration: NodeConfiguration, cluster: ClusterRuntime?,
        logger: Logger
    ) {
        (self.content, self.cluster, self.logger) = (content, cluster, logger)
        self.configuration = Mutex(configuration)
        isAlone = cluster == nil && configuration.isClusterMember
        content.setClusterMember(cluster != nil || isAlone)
    }

    /// Applies a reloaded configuration.
    package func configure(_ configuration: NodeConfiguration) async {
        self.configuration.withLock { $0 = configuration }
        _ = await report()
    }

    /// Returns the current report, and sets its problems. One that was expensive to compute is reused for up to 30 seconds.
    package func report() async -> HostedReport { await report(isPeriodic: false).status }

    /// Keeps the problems current and raises the alarms about missing content, until the task is cancelled.
    package func run() async {
        await PeriodicTask.run {
            let report = await self.report(isPeriodic: true)
            return min(max(Self.interval, report.cost * 50), .seconds(60))
        }
    }

    private func report(isPeriodic: Bool) async -> Report {
        let hostsNothing = content.tables.isEmpty && content.hosted.read { !$0.hasContent }
        if hostsNothing { return publish(Report(), isPeriodic: isPeriodic) }
        // Concurrent callers queue on the one thread, and find the result of the first in the cache.
        let report = try? await Self.threads.get().run {
            self.publish(self.cachedReport(), isPeriodic: isPeriodic)
        }
        return report ?? Self.report(HostedHealth.unknown, tables: content.tables)
    }

    /// Sets the problems of a report, and returns it with the warnings about settings.
    private func publish(_ report: Report, isPeriodic: Bool) -> Report {
        var report = report
        let warnings = report.status.hosted == nil ? [] : settingsWarnings
        report.status.hosted?.warnings = warnings.map { HostedStatus.Notice($0) }
        let others =
            (report.status.hosted?.contentProblems ?? []).filter { !$0.has(.hostedContentMissing) } + warnings
        let isCheck = isPeriodic && report.status.hosted?.isKnown != false
        let unreadable = report.unreadable
        missing.withLock { missing in
            let decision = missing.decide(unreadable, isPeriodic: isCheck)
            logger.problems.set([decision.problem].compactMap(\.self) + others, for: .node("hosted content"))
            if let alarm = decision.alarm { logger.problems.record(alarm) }
        }
        return report
    }

    private var settingsWarnings: [Problem] {
        let disputes = content.tables.registries.compactMap { registry -> Problem? in
            let nodes = content.nodesWithOtherRules(than: registry).joined(separator: ", ")
            return nodes.isEmpty
                ? nil : Problem(.retentionRulesDiffer, subject: registry.host.text, ["nodes": nodes])
        }
        return configuration.withLock { $0 }.hostingWarnings(as: membership) + disputes
    }

    private var membership: ReplicaMembership {
        cluster.map { ReplicaMembership($0.gossip.roles) } ?? (isAlone ? .unknown : .standalone)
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
        var report = Report(status: HostedReport(hosted: HostedStatus(health, limit: listLimit)))
        report.unreadable = health.problems.filter { $0.condition != .underReplicated }
        for registry in tables.registries {
            let (name, isReplicated) = (registry.host.text, registry.replicas > 1)
            report.status.registries[name] = NodeStatus.Registry.HostingStatus(
                quota: registry.quota > 0 ? registry.quota : nil,
                replicas: isReplicated ? registry.replicas : nil,
                missingReplicas: isReplicated && health.isKnown ? health.shortBlobs[name] ?? 0 : nil)
        }
        if health.isKnown, let replicas = tables.modules.map(\.replicas).max(), replicas > 1 {
            report.status.modules = NodeStatus.Modules(
                versions: health.moduleVersions, replicas: replicas,
                missingReplicas: health.problems.count { $0.key.group.registry == nil })
        }
        return report
    }
}
