import Access
import Bandwidth
import ChunkStore
import DeltaTransfer
import FleetConfig
import FleetModel
import FleetPlan
import Gossip
import NodeConfig
import OCI
import Prefetch
import PullThrough
import SiteClients
import Support

/// Performs the steps of one `RolloutPlan`.
struct RolloutInstaller {
    struct Result {
        var progress: RolloutProgress
        /// Why the attempt has failed, if it has. A plan itself fails only for lack of space.
        var failureKind = FailureKind.noSpace
        /// Whether the attempt has ended early, so that the next one downloads under the revision's bandwidth limit.
        var hasNewLimits = false
        /// Whether the rollout's tags were switched, or were found to be right.
        var hasSwitchedTags = false
    }

    let name: String
    let environment: FleetEnvironment
    private let agent: SiteAgent
    private let report: @Sendable (RolloutProgress) -> Void
    private var result = Result(progress: RolloutProgress(.pending))
    /// What the last survey has found.
    var parts: Prefetcher.Survey?
    /// Fetches the revision that was surveyed last.
    var fetcher: RevisionFetcher?
    /// The WAN traffic during the last `survey` step, which fetches the manifests and attachments.
    var surveyBytes: Int64 = 0
    /// Whether the plan has asked for the space that `parts` need.
    private var hasMeasuredSpace = false

    /// - Parameter report: gets the progress of a download.
    init(
        _ name: String, platforms: [Platform], _ environment: FleetEnvironment, _ agent: SiteAgent,
        report: @escaping @Sendable (RolloutProgress) -> Void = { _ in }
    ) {
        var narrowed = environment
        narrowed.prefetcher.platforms = platforms
        self.name = name
        self.environment = narrowed
        self.agent = agent
        self.report = report
    }

    var prefetcher: Prefetcher { environment.prefetcher }
    var store: ChunkStore { prefetcher.store }
    var rolloutStore: RolloutStore { RolloutStore(environment: environment, records: records) }
    private var records: SiteRecords { agent.records }

    var view: SiteView {
        var view = Self.view(environment)
        view.neighbors.removeAll(where: agent.cutOffNeighbors.value.contains)
        view.records = records.records.value
        view.runs = agent.runs.results(of: name)
        view.leadingRevision = agent.leadingRevisions.value[name]
        return view
    }

    private static func view(_ environment: FleetEnvironment) -> SiteView {
        var view = SiteView(node: environment.node.key.id, name: environment.name, site: environment.site)
        view.neighbors = environment.neighbors.map(\.node)
        view.acceptsSettings = environment.settings.acceptsSettings
        view.time = environment.clock.weekTime(in: environment.timeZone)
        return view
    }

    /// Runs one attempt, and returns its result.
    mutating func run(_ plan: some RolloutPlan) async throws(CancellationError) -> Result {
        let attempt = try await runMakingSpace(plan)
        let isPending = hasMeasuredSpace && !Self.lacksSpace(attempt.progress)
        expect(isPending ? parts : nil, of: plan)
        return attempt
    }

    /// Tells the store how much of a new revision has yet to arrive. The upkeep of installed revisions, which runs
    /// meanwhile, must not replace that.
    private func expect(_ parts: Prefetcher.Survey?, of plan: any RolloutPlan) {
        if plan is SitePlan { store.expectPinned(bytes: parts?.neededBytes ?? 0, for: name) }
    }

    private mutating func runMakingSpace(_ plan: some RolloutPlan) async throws(CancellationError) -> Result {
        let attempt = try await runSteps(of: plan)
        guard Self.lacksSpace(attempt.progress), let needed = parts?.neededBytes else { return attempt }
        // Nothing else makes the revision fit. If this fails too, the lack of space is what the operator must know.
        guard (try? await store.deduplicatePinned(toFit: needed)) == true else { return attempt }
        return try await runSteps(of: plan)
    }

    private static func lacksSpace(_ progress: RolloutProgress) -> Bool {
        progress.state == .failed && progress.detail?.hasPrefix("not enough space") == true
    }

    private mutating func runSteps(of plan: some RolloutPlan) async throws(CancellationError) -> Result {
        var plan = plan
        var outcome = SitePlan.Outcome.done
        while true {
            let step = plan.next(after: outcome, view)
            if case .finish(let progress) = step {
                result.progress = namingReserve(progress)
                return result
            }
            if case .fetch(let revision, _) = step, adoptLimits(of: revision.content) {
                return Result(progress: SitePlan.waitingForSettings, hasNewLimits: true)
            }
            do { outcome = try await perform(step, of: plan) } catch {
                if Task.isCancelled { throw CancellationError() }
                result.failureKind = (error as? ContentFailure)?.kind ?? .unavailable
                outcome = result.failureKind == .denied ? .denied("\(error)") : .failed("\(error)")
            }
        }
    }

    /// Adds the store's default reserve to a failure for lack of space, because the disk still seems to have room.
    private func namingReserve(_ progress: RolloutProgress) -> RolloutProgress {
        guard Self.lacksSpace(progress), let detail = progress.detail,
            let note = store.configuration.reserveNote
        else { return progress }
        var named = progress
        named.detail = "\(detail) (\(note))"
        return named
    }

    /// Whether this node has parts of a revision to fetch, or to wait for. It reads only the store.
    func lacksParts(of revision: Rollout) async -> Bool {
        let content = revision.content
        guard
            let found = try? await prefetcher.including(platformsOf: content).examine(
                content.imageReferences, content.moduleFiles())
        else {
            return false
        }
        if found.lacksManifests { return true }
        if found.missing.isEmpty { return false }
        return view.isReplica(of: revision) ? true : await !areAtNeighbors(found.missing)
    }

    func repairAttestations(of revision: Rollout) async {
        await makeFetcher(of: revision).repairAttestations()
    }

    private func isHeld(_ content: Rollout.Content) -> Bool {
        records.records.value[name]?.contents.contains(content) == true
    }

    /// Returns whether the content brings a bandwidth limit that does not apply yet.
    private func adoptLimits(of content: Rollout.Content) -> Bool {
        guard environment.settings.acceptsSettings, !isHeld(content), let text = content.settings,
            (try? RolloutSettings(text))?.hasLimits == true
        else { return false }
        return records.setIncomingLimits(text, for: name)
    }

    private mutating func perform(_ step: SitePlan.Step, of plan: any RolloutPlan) async throws
        -> SitePlan.Outcome
    {
        switch step {
        case .check(let check, let revision): try await run(check, on: revision)
        case .hold(let installed, let pending):
            try await rolloutStore.hold(installed, pending: pending, for: name)
        case .survey(let revision):
            if !isHeld(revision.content) { await environment.node.cluster?.waitForNeighbors() }
            let before = environment.node.link.total
            defer { surveyBytes = Int64(environment.node.link.total - before) }
            return .survey(try await survey(revision, plan))
        case .measureSpace:
            hasMeasuredSpace = true
            expect(parts, of: plan)
            return .space(try await space())
        case .measureGains(let groups, let revision):
            return .gains(try await rolloutStore.gains(ofGivingUp: groups, for: revision))
        case .giveUp(let revisions): try await rolloutStore.giveUp(revisions)
        case .countTransfer(let revision, let bytes):
            await records.transfers.begin(revision, plainBytes: bytes, surveyBytes: surveyBytes)
        case .fetch(let revision, let window): return .survey(try await fetch(revision, during: window, plan))
        case .fetchAttachments: try await fetchAttachments()
        case .fetchForeignLayers(let window):
            guard var optional = parts else { break }
            optional.missing = optional.foreign
            optional.totalBytes += optional.missingBytes
            _ = try? await download(optional, during: window, plan)
            try Task.checkCancellation()
        case .switchTags(let contents, let incoming):
            let switched = try await rolloutStore.switchTags(of: contents, activating: incoming, for: name)
            // Nothing repairs the manifests of a rollout that no longer targets the site.
            if records.records.value[name]?.isTargeted != false { try switched.requireSuccess() }
            result.hasSwitchedTags = true
            return .tags(switched.standing)
        case .save(let installed): try await rolloutStore.save(installed, for: name)
        case .endFirstInstall: try await records.removeInitialRollout(name)
        case .finish: break
        }
        return .done
    }

    private func makeFetcher(of revision: Rollout) -> RevisionFetcher {
        RevisionFetcher(revision, environment, records) { [environment] in environment.neighbors.map(\.node) }
    }

    private mutating func survey(_ revision: Rollout, _ plan: any RolloutPlan) async throws -> SitePlan.Survey
    {
        var current = fetcher.flatMap { $0.revision == revision ? $0 : nil } ?? makeFetcher(of: revision)
        let found = try await current.survey(mayDownload: plan.mayDownload(view))
        fetcher = current
        parts = found
        var survey = SitePlan.Survey(found)
        if revision.delivery.replicas != nil { survey.isAtNeighbors = await areAtNeighbors(found.missing) }
        return survey
    }

    private func areAtNeighbors(_ parts: [Prefetcher.Part]) async -> Bool {
        guard let cluster = environment.node.cluster else { return false }
        let neighbors = Set(environment.neighbors.map(\.node))
        for part in parts where neighbors.isDisjoint(with: await cluster.holders(of: part)) { return false }
        return true
    }

    private mutating func fetchAttachments() async throws {
        guard var current = fetcher else { return }
        let revision = current.revision
        _ = try await records.transfers.measure(
            revision, limit: TransferLedger.imagePackLimit(of: revision), on: environment.node
        ) {
            try await current.fetchAttachments()
            return true
        }.get()
        fetcher = current
    }

    private func space() async throws -> SitePlan.Space {
        let layers = (parts?.missing ?? []).filter { !$0.isStored }.compactMap { part in
            part.digest.map { (name: part.name, digest: $0, size: part.size) }
        }
        let temporary = await environment.node.deltas.temporaryBytes(for: layers)
        let held = try await store.pinnedBytes()
        return SitePlan.Space(
            forContent: try await store.sizeLimit() - held,
            besideDeltas: try await store.diskLimit() - held - temporary)
    }

    /// Fetches the missing parts of a revision, and records the traffic and the layers that crossed whole.
    private mutating func fetch(_ revision: Rollout, during window: WeekHours?, _ plan: any RolloutPlan)
        async throws
        -> SitePlan.Survey
    {
        guard let before = parts else { return try await survey(revision, plan) }
        let result = await records.transfers.measure(
            revision, limit: before.neededBytes, on: environment.node
        ) {
            try await download(before, during: window, plan)
        }
        var reasons: [String: String] = [:]
        for part in before.missing {
            reasons[part.name.text] = await environment.node.deltas.takeWholeLayerReason(of: part.name)?.label
        }
        await records.transfers.record(wholeLayers: reasons, of: revision)
        guard try result.get() else { return SitePlan.Survey(before) }
        let after = try await survey(revision, plan)
        if let part = parts?.missing.first { throw Prefetcher.notStored(part, store) }
        return after
    }

    /// - Returns: false if the window closed before the end.
    private func download(_ parts: Prefetcher.Survey, during window: WeekHours?, _ plan: any RolloutPlan)
        async throws
        -> Bool
    {
        let received = Watched<@Sendable () -> Int64>({ 0 })
        return try await withThrowingTaskGroup(of: Bool.self) { group in
            group.addTask {
                try await fetcher?.fetch(parts.missing, received: received)
                return true
            }
            group.addTask {
                var estimator = RateEstimator()
                await PeriodicTask.run(clock: environment.clock.monotonic) {
                    guard Self.view(environment).isOpen(window) else { return nil }
                    var progress = SitePlan.Survey(parts).progress(.fetching)
                    let count = received.value()
                    progress.bytes += count
                    estimator.note(count, at: environment.clock.now)
                    progress.secondsLeft = estimator.seconds(for: max(0, parts.missingBytes - count))
                    plan.report(of: progress).map(report)
                    return .milliseconds(500)
                }
                try Task.checkCancellation()
                return false
            }
            defer { group.cancelAll() }
            return try await group.next() ?? false
        }
    }
}

extension SitePlan.Survey {
    fileprivate init(_ parts: Prefetcher.Survey) {
        self.init()
        isComplete = parts.missing.isEmpty
        totalBytes = parts.totalBytes
        missingBytes = parts.missingBytes
        neededBytes = parts.neededBytes
        lacksForeignLayers = !parts.foreign.isEmpty
    }
}
