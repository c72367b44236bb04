import FleetModel
import Gossip
import Logging
import Prefetch
import Support
import Upstream

import struct FoundationEssentials.Date

/// A node's part in the fleet (docs/reference/fleet.md). Any node can be a site, a head office, or both in a chain of
/// parents.
package final class FleetService: Sendable {
    let environment: Watched<FleetEnvironment>
    let library: RolloutLibrary
    let table: Watched<FleetTable>
    let candidateList = Watched(CandidateList())
    /// The addresses from which nodes without a login have recently sent accepted reports.
    let reportingAddresses = Watched(ExpiringCache<String, Bool>(limit: FleetTable.nodeLimit))
    let publisher: RolloutPublisher
    let replicator: FleetReplicator
    let agent: SiteAgent
    private let node: NodeID
    private let records: SiteRecords
    private let reporter: Reporter
    private let tableFile: StateFile
    let logger: Logger
    let revocations = Watched(RevocationList?.none)
    private let appliedSettings = Watched([String]?.none)

    /// Blocks.
    package init(
        directory: String, key: NodeKey, records: SiteRecords, pins: ManagedPins, _ initial: FleetEnvironment,
        logger: Logger
    ) {
        (node, self.records, self.logger, environment) = (key.id, records, logger, Watched(initial))
        library = RolloutLibrary(directory: directory, logger: logger)
        tableFile = StateFile("\(directory)/reports")
        do { table = Watched(try tableFile.read().map { try FleetTable(parsing: $0) } ?? FleetTable()) } catch
        {
            logger.error(
                "failed to read \(directory)/reports; sites are listed again when they report: \(error)")
            table = Watched(FleetTable())
        }
        agent = SiteAgent(
            node: node, library: library, records: records, pins: pins, environment: environment,
            logger: logger)
        publisher = RolloutPublisher(
            key: key, directory: directory, library: library, table: table, pins: pins,
            environment: environment,
            logger: logger)
        replicator = FleetReplicator(
            node: node, directory: directory, publisher: publisher, table: table, environment: environment,
            logger: logger)
        reporter = Reporter(
            key: key, library: library, agent: agent, table: table, environment: environment, logger: logger)
        RolloutGrants.connect(library, publisher.savedRecords, to: environment)
    }

    static var now: Int64 { Int64(Date.now.timeIntervalSince1970 * 1000) }

    package func configure(_ next: FleetEnvironment) {
        environment.update { current in
            let clock = current.clock
            current = next
            current.clock = clock
        }
        RolloutGrants.connect(library, publisher.savedRecords, to: environment)
        agent.wake()
        Task { await reporter.forgetRejections() }
    }

    /// Runs until the task is cancelled.
    /// - Parameter apply: applies the settings of the active rollouts.
    package func run(
        health: @escaping @Sendable () async -> NodeReport.Health,
        apply: @escaping @Sendable ([String]) async throws -> Void
    ) async {
        await withDiscardingTaskGroup { group in
            group.addTask { await self.agent.run() }
            group.addTask { await self.publisher.restorePins() }
            group.addTask { await self.reporter.run(health: health) }
            group.addTask {
                await PeriodicTask.run(every: .seconds(1), starting: .afterInterval) {
                    await self.publisher.promoteCanaries { self.status }
                }
            }
            group.addTask {
                await PeriodicTask.run(every: .seconds(1), starting: .afterInterval) {
                    guard await self.publisher.hasDueRefresh, await self.replicator.runsRefreshes else {
                        return
                    }
                    // If a peer stays busy, the refresh is still due at the next tick.
                    try? await self.replicator.exclusively { await self.publisher.refresh() }
                }
            }
            group.addTask { await self.dropRevokedNodes() }
            group.addTask { await self.replicator.run() }
            group.addTask { await self.keepTableSaved() }
            group.addTask { await self.followSettings(apply) }
        }
        await publisher.cancelDeltas()
    }

    private func followSettings(_ apply: ([String]) async throws -> Void) async {
        while !Task.isCancelled {
            let settings = records.settings
            do {
                try await apply(settings)
                appliedSettings.update { $0 = settings }
                try await records.records.wait { _ in records.settings != settings }
            } catch {
                if Task.isCancelled { return }
                logger.critical("failed to apply the settings of a rollout; retrying in a minute: \(error)")
                try? await Task.sleep(for: .seconds(60))
            }
        }
    }

    /// Saves new nodes soon, so that a crash does not hide a site that then stays offline.
    private func keepTableSaved() async {
        var saved = (count: table.value.reportCount, time: ContinuousClock.now)
        await PeriodicTask.run(every: .seconds(2), starting: .afterInterval) {
            let count = table.value.reportCount
            guard count != saved.count || count > 0 && .now - saved.time >= .seconds(60) else { return }
            await saveTable()
            saved = (count, .now)
        }
        if !table.value.rows.isEmpty { await saveTable() }
    }

    func saveTable() async {
        do { try await tableFile.save(table.value.encoded) } catch {
            logger.error("failed to save the reports of sites: \(error)")
        }
    }

    // MARK: new machines

    var mayBeNewMachine: Bool {
        let current = environment.value
        return records.initialRollouts.value?.isEmpty != true
            && (!current.parents.isEmpty || current.cluster?.usesParents == true)
            && (!current.trustedKeys.isEmpty || current.cluster != nil)
    }

    /// Whether a new machine is still fetching the lists or manifests that determine its tags.
    var awaitsReleasedTags: Bool {
        if records.initialRollouts.value?.isEmpty == true { return false }
        // This is read first, because a report stores its lists before it counts as attempted.
        let attempted = reporter.attempted.value
        let (initial, lists, current) = (
            records.initialRollouts.value, library.lists.value, environment.value
        )
        var isReporting: Bool {
            Uplink.all(in: current).contains { uplink in
                guard !attempted.contains(uplink) else { return false }
                guard case .member(let member) = uplink else { return !current.trustedKeys.isEmpty }
                return !current.trustedKeys.isEmpty || current.trusts(member)
            }
        }
        guard let initial else { return lists.isEmpty && isReporting }
        return initial.contains { name in
            guard let list = lists[name] else { return isReporting }
            return list.signer != node && (!list.rollout.promoted || list.rollout.restores != nil)
                && !agent.started.value.contains(name)
        }
    }

    // MARK: status

    /// The sites that report to this node, and the sites of the inventory and cluster members that should.
    package var status: FleetStatus {
        let (lists, peers) = (library.lists.value.values, environment.value.headOfficePeers.map(\.node))
        var table = table.value
        for peer in peers { table.remove(peer) }
        let isOffice = environment.value.cluster.map {
            $0.isParent || $0.gossip.roles.contains(.rollout)
        }
        let hasOwn = lists.contains { $0.signer == node && !$0.rollout.removed }
        let revoked = Set(revocations.value?.keys ?? [])
        let members = (isOffice == true || hasOwn ? environment.value.cluster?.gossip.members ?? [] : [])
            .filter { !revoked.contains($0.node) && !peers.contains($0.node) }.map { member in
                let name = member.name ?? String("\(member.node)".dropFirst(NodeID.prefix.count).prefix(12))
                return FleetTable.Member(
                    member.node, name: name, site: FleetEnvironment.defaultSite(zone: member.zone, node: name)
                )
            }
        let inventory = environment.value.inventory()
        // A site that no node reports to knows only its own progress.
        let rollouts = lists.filter { $0.signer == node || !table.rows.isEmpty || !inventory.sites.isEmpty }
            .map(\.rollout)
        var status = table.status(of: rollouts, expecting: members, inventory: inventory, now: Self.now)
        if inventory.exists {
            let now = Self.now
            status.candidates = currentCandidates.map { $0.status(now: now) }.sorted {
                ($0.site, $0.key) < ($1.site, $1.key)
            }
        }
        for (index, summary) in status.rollouts.enumerated() where !summary.promoted {
            status.rollouts[index].canarySecondsLeft = publisher.canarySecondsLeft(summary.name)
        }
        return status
    }

    /// Leaves out the nodes that have been adopted, refused or made head office nodes since their last report.
    private var currentCandidates: [CandidateList.Entry] {
        let (current, rows) = (environment.value, table.value.rows)
        let (policy, peers) = (current.reportPolicy, current.headOfficePeers.map(\.node))
        return candidateList.value.entries(now: Self.now).filter { entry in
            let node = entry.signed.node
            let verdict = policy.verdict(
                on: "\(node)", claiming: entry.signed.report.site.name, isInTable: rows[node] != nil,
                hasLogin: false)
            guard case .candidate = verdict else { return false }
            return !peers.contains(node)
        }
    }

    /// Returns the latest report of each candidate that claims a site.
    package func candidates(ofSite name: String) -> [SignedReport] {
        currentCandidates.map(\.signed).filter { $0.report.site.name == name }
    }

    /// The revisions of a rollout. They name content and logins, so the caller must check who may see them.
    package func history(of name: String) async -> RolloutHistory? {
        guard var history = await publisher.history(of: name) else { return nil }
        let prefetcher = environment.value.prefetcher
        history.revisions = history.revisions.map { $0.qualified(prefetcher) }
        return history
    }

    /// Returns the latest report of each node in the table that claims one of these sites.
    package func reports(ofSites isIncluded: (String) -> Bool) -> [SignedReport] {
        let peers = environment.value.headOfficePeers.map(\.node)
        return table.value.rows.values.filter {
            isIncluded($0.signed.report.site.name) && !peers.contains($0.signed.node)
        }.map(\.signed)
    }

    /// The URLs of the head office's other nodes, to which enrolled sites can fail over.
    package var headOfficeURLs: [String] { replicator.peerURLs }

    package var siteName: String { environment.value.site.name }

    /// This node's own progress with each rollout that targets it, or of which it keeps a revision.
    package var progress: [String: RolloutProgress] {
        get async {
            await reporter.entries.mapValues(\.progress).filter {
                $1.state != .untargeted || $1.activeRevision != nil
            }
        }
    }

    /// The problems of this node's part in the fleet, apart from failed rollouts.
    package var problems: [String] {
        get async {
            var problems = reporter.contacts.value.compactMap { parent, contact in
                contact.refusal.map { "the parent \(parent.name) refuses this node's reports: \($0)" }
            }
            if let problem = environment.value.timeZoneProblem { problems.append(problem) }
            problems += await replicator.problems
            let unrelayed = (table.value.rows.isEmpty ? [:] : await reporter.rejectionReasons).map {
                "rollout \($0) is not passed on to this node's sites: \($1)"
            }
            return
                (problems + unrelayed
                + (await publisher.refreshFailures.map { "failed to refresh rollout \($0): \($1)" }))
                .sorted()
        }
    }

    /// The outcome of the last report to each parent: why it was unreachable, or nil if it responded.
    package var parentOutages: [String: String?] {
        Dictionary(reporter.contacts.value.map { ($0.name, $1.outage) }) { $1 }
    }

    // MARK: bundles

    /// Returns the signed list of a rollout.
    package func list(named name: String) -> SignedRollout? { library.lists.value[name] }

    /// Accepts a signed list from a bundle, and returns a note for the operator.
    package func accept(_ bytes: [UInt8]) async throws -> String {
        let signed = try SignedRollout(parsing: bytes)
        let isNew = try await reporter.accept(signed)
        agent.wake()
        let (rollout, site) = (signed.rollout, environment.value.site)
        let progress = signed.signer == agent.node ? nil : try await install(rollout)
        if rollout.removed { return "rollout \(rollout.name) is removed" }
        let accepted =
            "rollout \(rollout.name), revision \(rollout.revision), \(isNew ? "is accepted" : "was already accepted")"
        guard rollout.targets(site) else {
            return "\(accepted), but does not target this node's site \(site.name)"
        }
        guard let progress else { return accepted }
        return "\(accepted): \(progress.label)" + (progress.detail.map { " (\($0))" } ?? "")
    }

    /// Returns when the rollout's tags and settings are in effect, or when it has to wait, as for its window.
    private func install(_ rollout: Rollout) async throws -> RolloutProgress {
        func failure(_ reason: String) -> CommandFailure {
            CommandFailure(
                .incomplete,
                "\(rollout.name) is accepted, but not installed: \(reason); the node keeps trying, see edgenode status"
            )
        }
        guard let progress = try await agent.install(rollout.name, within: .seconds(300)) else {
            throw failure("it takes more than five minutes")
        }
        guard progress.state != .failed else { throw failure(progress.detail ?? progress.label) }
        let applied = try await appliedSettings.wait(within: .seconds(30)) { $0 == records.settings }
        guard applied == records.settings else { throw failure("its settings have not been applied") }
        return progress
    }
}
