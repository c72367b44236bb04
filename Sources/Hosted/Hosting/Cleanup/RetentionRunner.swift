import ChunkStore
import HostedLog
import Logging
import OCI
import PullThrough
import Replication
import Retention
import Routing
import StatusReport
import Support
import Synchronization

/// Applies the retention policies of the hosted registries (docs/hosting/hosting.md).
package final class RetentionRunner: Sendable {
    /// The keys of each repository with a policy. It follows the log, so that a run reads each record only once.
    private struct KeyIndex {
        var keys: [String: Set<HostedKey>] = [:]
        var position: UInt64 = 0

        mutating func update(from state: LogState, registries: Set<String>) {
            for key in state.keys(changedAfter: position) {
                if case .protection = key { continue }
                guard let registry = key.group.registry, registries.contains(String(registry)) else {
                    continue
                }
                keys[key.group.description, default: []].insert(key)
            }
            position = state.position
        }
    }

    /// The state of one run.
    private struct Run {
        let isDryRun: Bool
        let isConfirmed: Bool
        let registries: Set<String>
        var journal: RetentionJournal
        var index = KeyIndex()
        var report = RetentionReport()
        /// The peers that did not answer. They are not waited for again.
        var silent: Set<String> = []
        /// Why each repository was skipped.
        var obstacles = PausedRepositories.Obstacles()
    }

    private static let interval: Int64 = 3_600_000
    /// How often a repository is planned before it counts as too busy.
    private static let attempts = 3
    /// Fewer images are deleted without confirmation, even if they are most of a repository.
    private static let largeDeletion = 3

    package let unreportedSites: UnreportedSites
    private let content: ReplicatedContent
    private let uploads: UploadSessions
    private let clock: StoreClock
    private let audit: any AuditLog
    private let logger: Logger
    private let file: StateFile
    /// Held while the journal is in use.
    private let running = AsyncMutex()
    private let journal = Mutex<RetentionJournal?>(nil)
    /// The uptime at which the next automatic run is due. Only a reload that changes a policy postpones it.
    private let due: Mutex<Int64>
    private let lastPolicies = Mutex<[RegistryHost: RetentionPolicy]>([:])
    private let paused: PausedRepositories

    init(
        _ content: ReplicatedContent, uploads: UploadSessions, clock: StoreClock, audit: any AuditLog,
        logger: Logger
    ) {
        (self.content, self.uploads, self.clock) = (content, uploads, clock)
        (self.audit, self.logger) = (audit, logger)
        file = StateFile(content.store.environment.layout.root + "/retention.json")
        unreportedSites = UnreportedSites(storeDirectory: content.store.environment.layout.root)
        paused = PausedRepositories(logger: logger)
        due = Mutex(clock.uptime() + Self.interval)
    }

    private var registries: [HostedRegistry] { content.tables.registries.filter { !$0.retention.isEmpty } }

    private var now: RetentionPlanner.Now {
        RetentionPlanner.Now(
            wall: clock.milliseconds(), steady: content.store.environment.clock.milliseconds())
    }

    /// Applies a configuration and notes the end of the log. Call it before replication starts, so that every
    /// later push has a known minimum time.
    func start() async {
        let policies = Dictionary(registries.map { ($0.host, $0.retention) }) { first, _ in first }
        let isChanged = lastPolicies.withLock { exchange(&$0, with: policies) } != policies
        if isChanged {
            // The operator gets time for a dry run of new rules.
            due.withLock { $0 = clock.uptime() + Self.interval }
            paused.replace(with: [:])
        }
        guard !registries.isEmpty else { return }
        await logFailure {
            try await withJournal {
                $0.addCheckpoint(position: content.hosted.read { $0.position }, at: now.steady)
            }
        }
    }

    /// Keeps track of the peers and applies the policies hourly, until the task is cancelled.
    func maintain() async {
        guard content.tables.registries.contains(where: { content.isShared($0) || !$0.retention.isEmpty })
        else {
            return
        }
        await PeriodicTask.run(every: .seconds(5), starting: .afterInterval) {
            // An unreadable journal is reported by the hourly run.
            try? await withJournal { notePeers(in: &$0) }
            await dropEndedObstacles()
            guard clock.uptime() >= due.withLock({ $0 }) else { return }
            due.withLock { $0 = clock.uptime() + Self.interval }
            await logFailure { _ = try await run(isDryRun: false) }
        }
    }

    /// Stops waiting for a site after a restore, or for a peer, whose settings are ignored until it is reachable again.
    /// - Returns: false if neither has this name.
    package func forget(peer label: String) async throws -> Bool {
        let wasUnreported = try await unreportedSites.remove(label)
        let hadSettings = try await content.forgetSettings(ofNode: label)
        return try await withJournal { journal in
            let names =
                journal.peers.filter { $0.value.label == label }.map(\.key)
                + content.registryPeers.filter { $0.member.label == label }.map(\.member.name.text)
            for name in names { journal.peers[name] = nil }
            journal.forgotten.formUnion(names)
            return !names.isEmpty || hadSettings || wasUnreported
        }
    }

    /// - Parameter isConfirmed: whether an operator has agreed to large deletions.
    /// - Returns: nil if no registry has a policy.
    package func run(isDryRun: Bool, isConfirmed: Bool = false) async throws -> RetentionReport? {
        let registries = registries
        guard !registries.isEmpty else { return nil }
        await content.replicator.waitUntilReady()
        await content.exchangeSettings(of: registries)
        return try await withJournal { journal in
            notePeers(in: &journal)
            await content.store.flushTouches()
            var run = Run(
                isDryRun: isDryRun, isConfirmed: isConfirmed, registries: Set(registries.map(\.host.text)),
                journal: journal)
            content.hosted.read { run.index.update(from: $0, registries: run.registries) }
            let (position, time) = (run.index.position, now.steady)
            for repository in run.index.keys.keys.sorted() {
                try Task.checkCancellation()
                do { try await apply(to: repository, &run) } catch {
                    run.report.skipped.append(RetentionReport.Entry(repository, reason: "\(error)"))
                    run.obstacles[repository] = error as? RetentionObstacle
                }
            }
            guard !isDryRun else { return run.report }
            journal.unreferenced = run.journal.unreferenced.filter {
                !$0.value.isEmpty && run.index.keys[$0.key] != nil
            }
            journal.addCheckpoint(position: position, at: time)
            log(run.report)
            paused.replace(with: run.obstacles)
            return run.report
        }
    }

    private func apply(to repository: String, _ run: inout Run) async throws {
        for _ in 0..<Self.attempts {
            do { return try await attempt(repository, &run) } catch RetentionObstacle.changed { continue }
        }
        throw RetentionObstacle.changed
    }

    private func attempt(_ repository: String, _ run: inout Run) async throws {
        let (group, pool) = (HostedGroup.repository(repository), content.store.environment.pool)
        guard let registry = content.tables.registry(of: group) else { return }
        // This is read before the protections, which a report adds before it counts.
        let unreported = await unreportedSites.obstacle
        let graph = content.hosted.read { state -> RetentionGraph in
            run.index.update(from: state, registries: run.registries)
            return RetentionGraph(repository, keys: run.index.keys[repository] ?? [], in: state)
        }
        let tables = content.tables
        let protected = content.hosted.read { tables.protectedRegistry(of: group, in: $0) } ?? registry
        let planner = RetentionPlanner(graph, registry: protected, journal: run.journal, now: now)
        var usage = try await content.usage(of: graph.nodes.filter { $0.tag == nil }.map(\.digest), in: group)
        if uploads.repositories.contains(where: { $0.description == repository }) { usage.isPushing = true }
        var plan = try await pool.run { [usage] in planner.plan(usage: usage) }
        run.journal.unreferenced[repository] = plan.unreferenced
        // Peers can only give reasons to keep more, so they are asked only about the candidates.
        if content.isShared(registry), !plan.deleted.isEmpty {
            let candidates = Set(plan.deleted)
            let digests = Set(candidates.map { graph.nodes[$0].digest }).sorted()
            usage.merge(try await peerUsage(of: digests, in: group, of: registry, &run))
            plan = try await pool.run { [usage] in planner.plan(usage: usage, among: candidates) }
        }
        let (deleted, planned) = (plan.deleted, run.index.position)
        let disagreeing = content.nodesWithOtherRules(than: registry)
        guard disagreeing.isEmpty else { throw RetentionObstacle.otherRules(disagreeing) }
        guard !deleted.isEmpty else { return }
        if let unreported { throw unreported }
        try await checkConfirmation(graph.imageCounts(among: deleted), in: group, of: registry, &run)
        if !run.isDryRun {
            try await content.delete(in: group, by: nil) { state in
                if state.keys(changedAfter: planned).contains(where: { $0.group == group }) {
                    throw RetentionObstacle.changed
                }
                return graph.changes(deleting: deleted, in: state)
            }
        }
        for (number, reason) in zip(deleted, plan.reasons) {
            let node = graph.nodes[number]
            if node.tag == nil { run.report.manifests += 1 } else { run.report.tags += 1 }
            if run.report.deleted.count < RetentionReport.listLimit {
                run.report.deleted.append(RetentionReport.Entry("\(node.key)", reason: reason))
            }
            guard !run.isDryRun else { continue }
            audit.record(
                AuditEvent(.delete, "\(node.key)", reason: "retention: \(reason)", digest: "\(node.digest)"))
        }
        run.report.bytes += try await pool.run {
            graph.blobs(freedBy: deleted).reduce(Int64(0)) { $0 + $1.size }
        }
    }

    /// A confirmation lasts as long as the rules do, because a busy repository may lose most of its images in every run.
    private func checkConfirmation(
        _ images: (deleted: Int, total: Int), in group: HostedGroup, of registry: HostedRegistry,
        _ run: inout Run
    ) async throws {
        let isLarge = images.deleted >= Self.largeDeletion && images.deleted * 2 > images.total
        guard isLarge || registry.retention.mayMeanMonths else { return }
        if content.isRetentionConfirmed(in: group, of: registry), !isLarge || images.deleted < images.total {
            return
        }
        let obstacle: RetentionObstacle =
            isLarge ? .mostImages(deleted: images.deleted, total: images.total) : .minutes
        if run.isDryRun {
            let entry = RetentionReport.Entry(group.description, reason: "\(obstacle)")
            run.report.unconfirmed = (run.report.unconfirmed ?? []) + [entry]
        } else if run.isConfirmed {
            try await content.confirmRetention(in: group, of: registry)
        } else {
            throw obstacle
        }
    }

    // MARK: peers

    /// Asks every node that may share the registry.
    /// - Throws: `RetentionObstacle` unless all of them answer.
    private func peerUsage(
        of digests: [Digest], in group: HostedGroup, of table: HostedRegistry, _ run: inout Run
    ) async throws -> ImageUsage {
        if !content.hasPeerClient, content.hosted.read({ !$0.cursors.isEmpty }), run.journal.forgotten.isEmpty
        {
            throw RetentionObstacle.notRunning
        }
        let registry = table.host.text
        var answered: [String: String] = [:]
        var missing = run.journal.peers.filter { $0.value.registries.contains(registry) }.mapValues(\.label)
        var usage = ImageUsage()
        for peer in content.registryPeers {
            let name = peer.member.name.text
            let shared = peer.registries ?? run.journal.peers[name]?.registries ?? [registry]
            guard shared.contains(registry), !run.journal.forgotten.contains(name) else { continue }
            if peer.member.isAlive || peer.isReachable, !run.silent.contains(name),
                let reply = await content.usage(of: digests, in: group, at: peer.member.name)
            {
                usage.merge(reply)
                (missing[name], answered[name]) = (nil, peer.member.label)
            } else {
                run.silent.insert(name)
                missing[name] = peer.member.label
            }
        }
        await content.replicator.catchUp(on: group)
        let declared = Set(content.foreignRules(of: table).map(\.node))
        for (name, label) in answered where !declared.contains(name) { missing[name] = label }
        guard missing.isEmpty else { throw RetentionObstacle.unreachable(missing.values.sorted()) }
        return usage
    }

    private func notePeers(in journal: inout RetentionJournal) {
        for peer in content.registryPeers {
            let name = peer.member.name.text
            if peer.isReachable { journal.forgotten.remove(name) }
            guard let registries = peer.registries, !journal.forgotten.contains(name) else { continue }
            journal.peers[name] = RetentionJournal.Peer(label: peer.member.label, registries: registries)
        }
    }

    // MARK: journal and log

    /// Runs `body` with exclusive access to the journal, and saves its changes.
    private func withJournal<Value: Sendable>(
        _ body: (inout RetentionJournal) async throws -> Value
    ) async throws -> Value {
        try await running.locked {
            let before = try await currentJournal()
            var changed = before
            let value = try await body(&changed)
            journal.withLock { [changed] in $0 = changed }
            guard changed != before else { return value }
            // A failure is only logged, because a full disk must not prevent deletions.
            do { try await file.save(json: changed, formatting: []) } catch {
                if !Task.isCancelled { logger.warning("failed to save the state of retention: \(error)") }
            }
            return value
        }
    }

    /// Returns an empty journal if the file is missing or corrupt.
    private func currentJournal() async throws -> RetentionJournal {
        if let loaded = journal.withLock({ $0 }) { return loaded }
        do { return try await file.load(RetentionJournal.self) ?? RetentionJournal() } catch is DecodingError
        {
            logger.warning(
                "\(file.path) is corrupt and will be replaced; the ages of untagged manifests start again")
            return RetentionJournal()
        }
    }

    private func log(_ report: RetentionReport) {
        if !report.deleted.isEmpty {
            logger.info(
                "retention deleted hosted images",
                metadata: [
                    "tags": "\(report.tags)", "manifests": "\(report.manifests)", "bytes": "\(report.bytes)",
                ])
        }
        guard let first = report.skipped.first else { return }
        let others = report.skipped.count > 1 ? " and \(report.skipped.count - 1) more" : ""
        logger.warning("retention skipped \(first.name)\(others): \(first.reason)")
    }

    /// Clears the problems whose end is evident without a run, which may be an hour away.
    private func dropEndedObstacles() async {
        await running.locked {
            let obstacles = paused.obstacles
            guard !obstacles.isEmpty else { return }
            let knowsSites = await unreportedSites.isReadable
            let remaining = obstacles.filter { repository, obstacle in
                let group = HostedGroup.repository(repository)
                guard let registry = content.tables.registry(of: group) else { return false }
                return switch obstacle {
                case .otherRules: !content.nodesWithOtherRules(than: registry).isEmpty
                case .unknownSites: !knowsSites
                // An operator may have confirmed on another node.
                case .minutes: !content.isRetentionConfirmed(in: group, of: registry)
                case .mostImages(let deleted, let total):
                    deleted == total || !content.isRetentionConfirmed(in: group, of: registry)
                case .unreachable, .notRunning, .changed, .unreportedSites: false
                }
            }
            if remaining.count < obstacles.count { paused.replace(with: remaining) }
        }
    }

    private func logFailure(_ body: () async throws -> Void) async {
        do { try await body() } catch {
            if !Task.isCancelled { logger.error("retention failed: \(error)") }
        }
    }
}
