import FleetModel
import FleetPlan
import FleetRelay
import FleetSite
import Gossip
import Logging
import NodeTrust
import Prefetch
import Problems
import Support

/// A node's part in the fleet (docs/fleet/rollouts.md): the head office's work, and the site's. Any node can be a site,
/// a head office, or both in a chain of parents.
package final class FleetService: Sendable {
    package let site: SiteService
    let office: Watched<HeadOffice>
    let table: Watched<FleetTable>
    let candidateList = Watched(CandidateList())
    /// The addresses from which nodes without a login have recently sent accepted reports.
    let reportingAddresses = Watched(ExpiringCache<String, Bool>(limit: FleetTable.nodeLimit))
    let regionalParents = Watched(RegionalParents())
    let parentChallenges = Watched(ParentChallenges())
    let answeredRequests = Watched(AnsweredRequests())
    let revocations = Watched(RevocationList?.none)
    let diagnostics = Watched(DiagnosticQueue())
    let publisher: RolloutPublisher
    let stocker: RolloutStocker
    let releases: SiteReleaseStore
    let replicator: FleetReplicator
    let sessions: PollSessions
    let logger: Logger
    private let tableFile: StateFile
    private let clientListFile: StateFile

    /// Blocks.
    package init(
        directory: String, records: SiteRecords, _ environment: FleetEnvironment, _ initial: HeadOffice,
        logger: Logger
    ) {
        self.logger = logger
        office = Watched(initial)
        tableFile = StateFile("\(directory)/reports")
        do { table = Watched(try tableFile.read().map { try FleetTable(parsing: $0) } ?? FleetTable()) } catch
        {
            logger.error(
                "failed to read \(directory)/reports; sites are listed again when they report: \(error)")
            table = Watched(FleetTable())
        }
        clientListFile = StateFile("\(directory)/client-lists")
        site = SiteService(directory: directory, records: records, table: table, environment, logger: logger)
        publisher = RolloutPublisher(directory: directory, site: site, table: table, logger: logger)
        stocker = RolloutStocker(publisher, office: office, logger: logger)
        releases = SiteReleaseStore(directory: directory, site: site, logger: logger)
        replicator = FleetReplicator(
            directory: directory, publisher: publisher, releases: releases, office: office, logger: logger)
        sessions = PollSessions(site: site, table: table, office: office, replicator: replicator)
        restoreClientLists()
        site.diagnostics.connect(relay: self)
        connect()
        watchProblems()
    }

    /// Blocks.
    private func restoreClientLists() {
        do {
            guard let bytes = try clientListFile.read() else { return }
            try table.update { table in Result { try table.clientLists.restore(bytes) } }.get()
        } catch {
            logger.error("failed to read the lists of client nodes; sites send them again: \(error)")
        }
    }

    var environment: FleetEnvironment { site.environment.value }
    var library: RolloutLibrary { site.library }
    var node: NodeID { environment.node.key.id }
    var clock: FleetClock { environment.clock }

    package func configure(_ environment: FleetEnvironment, _ next: HeadOffice) {
        office.update { $0 = next }
        site.configure(environment)
        connect()
        replicator.changeConfiguration()
        stocker.recheck()
    }

    private func connect() {
        RolloutGrants.connect(library, publisher.savedRecords, regionalParents, to: site.environment)
        office.value.enrollment.connect(replicator)
        office.value.inventory.recovery.isUnrestricted.update { $0 = environment.settings.trustsReturns }
    }

    private func watchProblems() {
        logger.problems.watch(FleetReplicator.problemSource) { [weak replicator] in
            await replicator?.problems ?? []
        }
        logger.problems.watch(.site("recovery")) { [weak self] in
            guard let self else { return [] }
            let refused = RefusalStore.problem(with: refusedNodes).map { [$0] } ?? []
            return refused + (recovery?.problems ?? [])
        }
    }

    /// Runs until the task is cancelled.
    /// - Parameter apply: applies the settings of the active rollouts.
    package func run(
        link: any LinkHost,
        apply: @escaping @Sendable (SettingsLayer?) async throws -> Void
    ) async {
        await withDiscardingTaskGroup { group in
            group.addTask { await self.site.run(link: link, apply: apply) }
            group.addTask { await self.publisher.restoreHolds() }
            group.addTask {
                var cache = FleetPlatformCache()
                await self.stocker.run(lists: self.library.lists) { cache.platforms(of: self) }
            }
            group.addTask { await self.dropRemovedClientNodes() }
            await waitUntilInUse()
            group.addTask { await self.everySecond { await self.publisher.promoteCanaries { self.status } } }
            group.addTask {
                await self.everySecond {
                    await self.publisher.checkRefusals()
                    guard await self.publisher.hasDueRefresh, await self.replicator.runsRefreshes else {
                        return
                    }
                    // If a peer stays busy, the refresh is still due at the next tick.
                    try? await self.replicator.exclusively { await self.publisher.refresh() }
                }
            }
            group.addTask { await self.dropRevokedNodes() }
            group.addTask { await self.watchRefusals() }
            group.addTask { await self.watchRecovery() }
            group.addTask { await self.replicator.run() }
            group.addTask { await self.keepTableSaved() }
            group.addTask { await self.keepClientListsSaved() }
            group.addTask { await self.sessions.run() }
        }
    }

    /// Keeps the head office's timers from waking a node that nobody reports to.
    private func waitUntilInUse() async {
        while !isInUse, !Task.isCancelled {
            let timeout = PeriodicTask.timeout(.seconds(2), clock: clock.monotonic)
            _ = try? await table.wait(within: timeout, clock: clock.monotonic) { !$0.rows.isEmpty }
        }
    }

    private var isInUse: Bool {
        let store = office.value.inventory
        let hasReports = !table.value.rows.isEmpty || !site.clientNodes.table.value.rows.isEmpty
        let isHeadOffice = environment.hasHeadOfficeRoles || !store.isEmpty || !publisher.records.isEmpty
        let refused = store.refusals.nodes.value
        let hasRefused = !refused.entries.isEmpty || !store.recovery.refusals.value.isEmpty
        let isRecovering = refused.saved.started != nil || store.recovery.secondsLeft != nil
        return hasReports || isHeadOffice || hasRefused || isRecovering
    }

    private func everySecond(_ body: () async -> Void) async {
        await PeriodicTask.run(every: .seconds(1), starting: .afterInterval, clock: clock.monotonic, body)
    }

    /// Saves new nodes soon, so that a crash does not hide a site that then stays offline.
    private func keepTableSaved() async {
        var saved = (count: 0, time: clock.now)
        await PeriodicTask.run(every: .seconds(2), starting: .afterInterval, clock: clock.monotonic) {
            await releases.save()
            let count = table.value.reportCount
            guard count != saved.count || count > 0 && clock.now - saved.time >= .seconds(60) else { return }
            await saveTable()
            saved = (count, clock.now)
        }
        await releases.save()
        if !table.value.rows.isEmpty { await saveTable() }
    }

    /// A list that is lost in a crash is requested again with its node's next report.
    private func keepClientListsSaved() async {
        var saved = table.value.clientLists.revision
        func save() async {
            let lists = table.value.clientLists
            guard lists.revision != saved else { return }
            do { try await clientListFile.save(lists.encoded) } catch {
                return logger.error("failed to save the lists of client nodes: \(error)")
            }
            saved = lists.revision
        }
        await PeriodicTask.run(every: .seconds(60), starting: .afterInterval, clock: clock.monotonic) {
            await save()
        }
        await save()
    }

    func saveTable() async {
        do { try await tableFile.save(table.value.encoded) } catch {
            logger.error("failed to save the reports of sites: \(error)")
        }
    }

    // MARK: status

    /// What the status of the sites is derived from.
    private struct Sources {
        let table: FleetTable
        let rollouts: [Rollout]
        let members: [FleetTable.Member]
        let inventory: SiteDirectory
        let own: FleetTable.OwnClientNodes?
    }

    private var sources: Sources {
        let (lists, peers) = (library.lists.value.values, environment.headOfficePeers.map(\.node))
        var table = table.value
        for peer in peers { table.remove(peer) }
        let isOffice =
            environment.isClusterParent || environment.node.cluster?.gossip.roles.contains(.rollout) == true
        let hasOwn = lists.contains { $0.signer == node && !$0.rollout.removed }
        let revoked = Set(revocations.value?.keys ?? [])
        let members = (isOffice || hasOwn ? environment.members : [])
            .filter { !revoked.contains($0.node) && !peers.contains($0.node) }.map { member in
                let name = member.name ?? String("\(member.node)".dropFirst(NodeID.prefix.count).prefix(12))
                return FleetTable.Member(
                    member.node, name: name, site: FleetEnvironment.defaultSite(zone: member.zone, node: name)
                )
            }
        let inventory = environment.inventory
        // A site that no node reports to knows only its own progress.
        let rollouts = lists.filter { $0.signer == node || !table.rows.isEmpty || !inventory.sites.isEmpty }
            .map(\.rollout)
        let own = hasOwn ? site.voucher.own.flatMap { $0.hasRunners ? $0 : nil } : nil
        return Sources(table: table, rollouts: rollouts, members: members, inventory: inventory, own: own)
    }

    /// The sites that report to this node, and the sites of the inventory and cluster members that should.
    package var status: FleetStatus {
        let sources = sources
        var status = sources.table.status(
            of: sources.rollouts, expecting: sources.members, inventory: sources.inventory,
            refused: refusedNodes,
            own: sources.own, now: clock.milliseconds)
        status.restoreSecondsLeft = restoreSecondsLeft
        status.recovery = recovery
        if sources.inventory.exists {
            let now = clock.milliseconds
            let known = knownSites
            let shown = currentCandidates.filter { $0.hasLogin || !known.isClaimed(by: $0.signed.report) }
            status.candidates = shown.map { $0.status(now: now) }.sorted {
                ($0.site, $0.key) < ($1.site, $1.key)
            }
        }
        for (index, summary) in status.rollouts.enumerated() {
            status.rollouts[index].tags = publisher.history(of: summary.name)?.releaseTags
            status.rollouts[index].stock = stocker.stock(of: summary.name)
            guard !summary.promoted else { continue }
            status.rollouts[index].canarySecondsLeft = publisher.canarySecondsLeft(summary.name)
        }
        return status
    }

    /// The sites of the site list, of the reports that count, and of the cluster's members.
    var knownSites: KnownSites {
        let (current, table) = (environment, table.value)
        let inventory = current.inventory
        let zones = Set(
            current.members.map { FleetEnvironment.defaultSite(zone: $0.zone, node: $0.name ?? "") })
        return KnownSites { inventory.sites[$0] != nil || table.hasReports(ofSite: $0) || zones.contains($0) }
    }

    var reportedPlatforms: [SitePlatforms] {
        let sources = sources
        return sources.table.platforms(expecting: sources.members, inventory: sources.inventory)
    }

    /// Returns the nodes and the client nodes of a site, or nil if this node knows no such site.
    package func machines(ofSite name: String) -> MachineList? {
        let sources = sources
        let list = sources.table.machines(
            ofSite: name, for: sources.rollouts, expecting: sources.members, inventory: sources.inventory,
            own: sources.own, now: clock.milliseconds)
        return list.map(addingTags)
    }

    /// - Parameter includesOtherZones: whether to ask the members across the WAN too.
    package func clientNodesOfCluster(includesOtherZones: Bool) async -> MachineList {
        addingTags(to: await site.clientNodesOfCluster(includesOtherZones: includesOtherZones))
    }

    private func addingTags(to list: MachineList) -> MachineList {
        var list = list
        for name in list.rolloutNames { list.add(publisher.history(of: name)?.releaseTags ?? [], of: name) }
        return list
    }

    /// Returns the client nodes that the nodes of a site vouch for, sorted by name.
    package func clientNodes(ofSite name: String) -> [VouchedClientNode] {
        table.value.clientNodes(ofSite: name, inventory: environment.inventory, now: clock.milliseconds)
    }

    /// Leaves out the nodes that have been adopted, refused or made head office nodes since their last report.
    private var currentCandidates: [CandidateList.Entry] {
        let (current, rows) = (environment, table.value.rows)
        let (policy, peers) = (current.reportPolicy, current.headOfficePeers.map(\.node))
        return candidateList.value.entries(now: clock.milliseconds).filter { entry in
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
    package func history(of name: String) -> RolloutHistory? {
        guard var history = publisher.history(of: name) else { return nil }
        let prefetcher = environment.prefetcher
        history.revisions = history.revisions.map { $0.qualified(prefetcher) }
        return history
    }

    /// Returns the latest report of each node in the table that claims one of these sites.
    package func reports(ofSites isIncluded: (String) -> Bool) -> [SignedReport] {
        let peers = environment.headOfficePeers.map(\.node)
        return table.value.reports(ofSites: isIncluded).filter { !peers.contains($0.node) }
    }
}
