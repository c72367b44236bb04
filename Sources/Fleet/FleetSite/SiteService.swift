import FleetModel
import FleetPlan
import FleetProblems
import Gossip
import Logging
import NodeTrust
import Prefetch
import Problems
import Support
import Upstream

/// A node's work as a site: it reports to its uplinks, and installs the rollouts that they offer.
package final class SiteService: Sendable {
    private static let settingsSource = ProblemSource.node("settings of rollouts")

    package let environment: Watched<FleetEnvironment>
    package let library: RolloutLibrary
    package let clientNodes: ClientNodeStore
    private let node: NodeID
    private let records: SiteRecords
    private let agent: SiteAgent
    private let reporter: Reporter
    private let tags: ReleasedTags
    private let logger: Logger

    /// Blocks.
    /// - Parameter table: the reports of the nodes that report to this one, which it passes on.
    package init(
        directory: String, records: SiteRecords, table: Watched<FleetTable>, _ initial: FleetEnvironment,
        logger: Logger
    ) {
        self.records = records
        self.logger = logger
        node = initial.node.key.id
        environment = Watched(initial)
        library = RolloutLibrary(directory: directory, logger: logger) { [node] list in
            guard list.signer != node else { return [] }
            // The list's own revision may be about to become active.
            return Set([list.rollout.id] + (records.records.value[list.rollout.name]?.sharedRevisions ?? []))
        }
        var follower: ReleaseFollower?
        if initial.isClientNode {
            follower = ReleaseFollower(
                directory: directory, enrollment: initial.clientEnrollmentID, logger: logger)
        }
        clientNodes = ClientNodeStore(directory: directory, clock: initial.clock, logger: logger)
        let runs = RunLedger(
            directory: directory, records: records, library: library, clientNodes: clientNodes.table,
            follower: follower, environment)
        agent = SiteAgent(library, records, runs: runs, environment, logger: logger)
        reporter = Reporter(
            library, agent: agent, runs: runs, table: table, clientNodes: clientNodes.table, environment,
            logger: logger)
        tags = ReleasedTags(records, follower: follower, environment)
        watchRollouts()
    }

    package var tagAuthority: any TagAuthority { tags }

    package var claimResponder: ClaimResponder { ClaimResponder(records) }

    package var neighborResponder: NeighborResponder { reporter.neighbors.responder }

    package var runners: RunnerService {
        RunnerService(ledger: reporter.runs, agent: agent, reporter: reporter)
    }

    package func readinessResponder(isForMembers: Bool) -> ReadinessResponder {
        ReadinessResponder(records: records, agent: agent, reporter: reporter, isForMembers: isForMembers)
    }

    var clock: any MonotonicClock { environment.value.clock.monotonic }

    package func configure(_ next: FleetEnvironment) {
        environment.update { $0 = next }
        tags.forgetNames()
        agent.wake()
        reporter.link.send(.configurationChanged)
    }

    /// Reports to every uplink without waiting for a change.
    package func reportNow() { reporter.link.send(.reportRequested) }

    package var voucher: ClientNodeVoucher { reporter.voucher }
    /// On a client node, the registries of the images of the active revisions.
    package var followedRegistries: Set<String> {
        let decisions = reporter.runs.follower?.rollouts.value.decisions ?? [:]
        let images = decisions.values.flatMap { $0.active?.images ?? [] }
        return Set(images.map { String($0.repository.prefix { $0 != "/" }) })
    }

    package var neighborhood: Neighborhood { reporter.neighborhood }
    package var diagnostics: SiteDiagnostics { reporter.diagnostics }

    /// Must be called before the node serves its first pull.
    package func restoreTags() async {
        guard !environment.value.isClientNode else { return }
        await agent.restoreTags()
        tags.beginStart()
    }

    /// Runs until the task is cancelled.
    package func run(
        link host: any LinkHost,
        apply: @escaping @Sendable (SettingsLayer?) async throws -> Void
    ) async {
        var driver = LinkDriver(reporter, host: host)
        async let installing: Void = installRollouts()
        async let applying: Void = applySettingsOfRollouts(apply)
        async let saving: Void = clientNodes.keepSaved()
        async let _: Void = reporter.neighbors.run { try await host.adopt($0) }
        async let _: Void = catchUp()
        await driver.run()
        _ = await (installing, applying, saving)
    }

    private func catchUp() async {
        if !records.records.value.isEmpty { await reporter.neighbors.catchUp() }
        tags.endStart()
    }

    private func installRollouts() async {
        if !environment.value.isClientNode { await agent.run() }
    }

    private func applySettingsOfRollouts(_ apply: @Sendable (SettingsLayer?) async throws -> Void) async {
        await PeriodicTask.run(clock: clock) {
            let settings = records.settings
            do {
                try await apply(try settings.layer())
                logger.problems.set(nil, for: Self.settingsSource)
                records.appliedSettings.update { $0 = settings }
                try await records.records.wait { _ in records.settings != settings }
                return .zero
            } catch {
                if Task.isCancelled { return nil }
                logger.problems.set(
                    Problem(.rolloutSettingsFailed, ["reason": "\(error)"]), for: Self.settingsSource)
                return .seconds(60)
            }
        }
    }

    /// Rolls back only this site.
    package func rollBack(_ name: String, to revision: Int?) async throws -> SiteRollback {
        try await reporter.neighbors.rollBack(name, to: revision)
    }

    package func release(_ rollout: Rollout) async throws { try await agent.release(rollout) }

    /// Returns what this node offers of a rollout to a client node, or nil if it has no list of that name.
    /// - Parameter clientRevision: the `id` of the client node's active revision, if it has one.
    package func releaseOffer(of name: String, clientRevision: UInt64?) -> ReleaseOffer? {
        reporter.releaseOffer(of: name, clientRevision: clientRevision)
    }

    /// Whether this node has been offered the rollout's list if it targets the site.
    package func wouldHaveList(of name: String) -> Bool { reporter.wouldHaveList(of: name) }

    // MARK: new machines

    var mayBeNewMachine: Bool {
        let current = environment.value
        guard !current.isClientNode else { return false }
        return records.initialRollouts.value?.isEmpty != true
            && (!current.parents.isEmpty || current.usesClusterParents)
            && (!current.settings.trustedKeys.isEmpty || current.node.cluster != nil)
    }

    /// Whether a new machine is still fetching the lists or manifests that determine its tags.
    var awaitsReleasedTags: Bool {
        if records.initialRollouts.value?.isEmpty == true { return false }
        // This is read first, because a report stores its lists before it counts as attempted.
        let link = reporter.link.status.value
        let attempted = Set(link.contacts.keys)
        let (initial, lists, current) = (
            records.initialRollouts.value, library.lists.value, environment.value
        )
        var isReporting: Bool {
            (Uplink.all(in: current) + link.uplinks).contains { uplink in
                guard !attempted.contains(uplink) else { return false }
                guard case .member(let member) = uplink else { return !current.settings.trustedKeys.isEmpty }
                return !current.settings.trustedKeys.isEmpty || current.trusts(member)
            }
        }
        guard let initial else { return lists.isEmpty && isReporting }
        return initial.contains { name in
            guard let list = lists[name] else { return isReporting }
            guard agent.mergeFailures.value[name] != .awaitsLink else { return false }
            let mayDiffer =
                !list.rollout.promoted || list.rollout.restores != nil || agent.hasOtherRecords(of: name)
            return list.signer != node && mayDiffer && !agent.progress.value.started.contains(name)
        }
    }

    // MARK: status

    package var name: String { environment.value.site.name }

    /// This node's own progress with each rollout that targets it, or of which it keeps a revision.
    package var progress: [String: RolloutProgress] {
        if let follower = reporter.runs.follower {
            return follower.rollouts.value.progress(of: reporter.entries, isConnected: reporter.isConnected)
        }
        return reporter.entries.mapValues(\.progress).filter {
            $1.state != .untargeted || $1.activeRevision != nil
        }
    }

    /// - Parameter includesOtherZones: whether to ask the members across the WAN too.
    package func clientNodesOfCluster(includesOtherZones: Bool) async -> MachineList {
        await voucher.clientNodesOfCluster(
            includesOtherZones: includesOtherZones, active: progress.compactMapValues(\.activeRevision))
    }

    /// On a client node, only runners wait for windows.
    private var hasWindows: Bool { !environment.value.isClientNode || !reporter.runs.runs.value.isEmpty }

    /// The faults of the active revisions, except for those that the state of their rollout shows as its failure.
    private var faults: [Problem] {
        let faults = agent.progress.value.faults
        guard !faults.isEmpty else { return [] }
        let entries = progress
        return faults.sorted { $0.key < $1.key }.compactMap { name, reason in
            guard entries[name]?.detail != reason, let active = records.records.value[name]?.active else {
                return nil
            }
            return Problem(
                .activeRevisionFaulty, subject: name, ["revision": "\(active.revision)", "reason": reason])
        }
    }

    private func watchRollouts() {
        // `site.problems` does not repeat failed rollouts.
        logger.problems.watch(.node("rollouts")) { [weak self] in
            self?.progress.compactMap { name, progress in progress.failure(of: name) } ?? []
        }
        logger.problems.watch(.site("rollouts")) { [weak self] in
            self?.progress.flatMap { name, progress in progress.otherProblems(of: name) } ?? []
        }
        logger.problems.watch(.site("runners")) { [weak reporter] in
            reporter.map { $0.runs.deadlines.problems(in: $0.runs, clock: $0.clock) } ?? []
        }
        logger.problems.watch(.site("active revisions")) { [weak self] in self?.faults ?? [] }
        logger.problems.watch(.site("time zone")) { [weak self] in
            guard let self, hasWindows, let zone = environment.value.timeZone,
                FleetClock.rules(of: zone) == nil
            else { return [] }
            return [Problem(.timeZoneUnknown, subject: zone)]
        }
    }

    /// The outcome of the last report to each parent: why it was unreachable, or nil if it responded.
    package var parentOutages: [String: String?] {
        let outages = reporter.link.status.value.contacts.compactMap { uplink, contact in
            uplink.upstream.map { ($0.name, contact.outage) }
        }
        return Dictionary(outages) { $0 ?? $1 }
    }

    /// Whether this node cannot reach an upstream, or the site's node has said so to this client node.
    package var hasOutage: Bool {
        reporter.link.status.value.hasOutageAtSite || environment.value.hasUnreachableUpstream(parentOutages)
    }

    // MARK: sealed requests of other sites

    /// The parents with a URL. Those that this node's last report has failed to reach come last.
    package var parentsByReachability: [Upstream] {
        let outages = parentOutages.compactMapValues(\.self)
        let parents = environment.value.parents
        return parents.filter { outages[$0.name] == nil } + parents.filter { outages[$0.name] != nil }
    }

    /// Prepares this node for the downloads of a site whose request it has passed on.
    package func noteRelayedRequest() {
        guard !reporter.hasRelayed.exchange(true, ordering: .relaxed) else { return }
        environment.value.node.deltas.expectRequests()
        reporter.link.wake()
    }

    // MARK: bundles

    /// Returns the signed list of a rollout.
    package func list(named name: String) -> SignedRollout? { library.lists.value[name] }

    /// Accepts a signed list from a bundle, and returns a note for the operator.
    package func accept(_ bytes: [UInt8]) async throws -> String {
        guard !environment.value.isClientNode else {
            throw CommandFailure(
                .usage, "a client node installs no rollouts; import the bundle on the site's nodes")
        }
        let signed = try SignedRollout(parsing: bytes)
        let isNew = try await reporter.accept(signed)
        agent.wake()
        let (rollout, site) = (signed.rollout, environment.value.site)
        let progress = signed.signer == node ? nil : try await install(rollout)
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
        let applied = try await records.appliedSettings.wait(within: .seconds(30), clock: clock) {
            $0 == records.settings
        }
        guard applied == records.settings else { throw failure("its settings have not been applied") }
        return progress
    }
}
