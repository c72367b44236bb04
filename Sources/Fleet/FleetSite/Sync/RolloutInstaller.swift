import Access
import Bandwidth
import ChunkStore
import DeltaTransfer
import FleetModel
import FleetPlan
import Gossip
import NodeConfig
import OCI
import Prefetch
import PullThrough
import Support

/// Performs the steps of one `SitePlan`.
struct RolloutInstaller {
    let rollout: Rollout
    let environment: FleetEnvironment
    let library: RolloutLibrary
    let records: SiteRecords
    let report: @Sendable (RolloutProgress) -> Void
    /// What the last survey has found.
    var parts: Prefetcher.Survey?
    /// Fetches the revision that was surveyed last.
    var fetcher: RevisionFetcher?
    /// The WAN traffic during the last `survey` step, which fetches the manifests and attachments.
    var surveyBytes: Int64 = 0
    /// Whether the attempt has ended early, so that the next one downloads under the revision's bandwidth limit.
    var hasNewLimits = false
    /// Why the attempt has failed, if it has. The plan itself fails only for lack of space.
    private(set) var failureKind = FailureKind.noSpace

    var prefetcher: Prefetcher { environment.prefetcher }
    var store: ChunkStore { prefetcher.store }

    private var view: SiteView { Self.view(environment) }

    private static func view(_ environment: FleetEnvironment) -> SiteView {
        var view = SiteView(node: environment.node.key.id, name: environment.name, site: environment.site)
        view.neighbors = environment.neighbors.map(\.node)
        view.acceptsSettings = environment.settings.acceptsSettings
        view.time = environment.clock.weekTime(in: environment.timeZone)
        return view
    }

    /// Runs one attempt, and returns its result.
    /// - Parameter prepare: can limit the attempt.
    mutating func run(_ prepare: (inout SitePlan) -> Void = { _ in }) async throws(CancellationError)
        -> RolloutProgress
    {
        var plan = SitePlan(
            rollout, installed: records.records.value[rollout.name],
            isInitial: records.initialRollouts.value?.contains(rollout.name) == true, view)
        prepare(&plan)
        var outcome = SitePlan.Outcome.done
        while true {
            let step = plan.next(after: outcome, view)
            if case .finish(let result) = step { return result }
            if case .fetch(let revision, _) = step, adoptLimits(of: revision.content) {
                hasNewLimits = true
                return SitePlan.waitingForSettings
            }
            do { outcome = try await perform(step, of: plan) } catch {
                if Task.isCancelled { throw CancellationError() }
                failureKind = (error as? ContentFailure)?.kind ?? .unavailable
                outcome = failureKind == .denied ? .denied("\(error)") : .failed("\(error)")
            }
        }
    }

    /// Returns whether the content brings a bandwidth limit that does not apply yet.
    private func adoptLimits(of content: Rollout.Content) -> Bool {
        guard view.acceptsSettings, content != records.records.value[rollout.name]?.active.content,
            let text = content.settings, (try? RolloutSettings(text))?.hasLimits == true
        else { return false }
        return records.setIncomingLimits(text, for: rollout.name)
    }

    private mutating func perform(_ step: SitePlan.Step, of plan: SitePlan) async throws -> SitePlan.Outcome {
        switch step {
        case .check(let check, let content): try await run(check, on: content)
        case .hold(let installed, let pending): try await hold(installed, pending: pending)
        case .survey(let revision):
            if revision.content != records.records.value[rollout.name]?.active.content {
                await environment.node.cluster?.waitForNeighbors()
            }
            let before = environment.node.link.total
            defer { surveyBytes = Int64(environment.node.link.total - before) }
            return .survey(try await survey(revision, plan))
        case .measureSpace: return .space(try await space())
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
        case .switchTags(let content): try await switchTags(to: content)
        case .save(let installed):
            await environment.watchPulls(of: rollout.name, installed, isNew: true)
            let isSwitch = installed?.active != records.records.value[rollout.name]?.active
            // The record must not outlast a small file of its revision in a power cut.
            await store.commitPendingWrites()
            try await records.set(installed, for: rollout.name)
            if isSwitch { records.setIncomingLimits(nil, for: rollout.name) }
        case .endFirstInstall: try await records.removeInitialRollout(rollout.name)
        case .report(let progress), .finish(let progress): report(progress)
        }
        return .done
    }

    private func hold(_ installed: [Rollout.Content], pending: Rollout.Content?) async throws {
        let all = installed + [pending].compactMap(\.self)
        let tags = try installed.flatMap { try $0.tags(prefetcher).keys.map(\.text) }
        try await environment.node.pins.set(
            Set(tags + all.flatMap { try $0.pins(prefetcher) }),
            tags: try prefetcher.tagNames(of: all.flatMap(\.imageReferences)), for: .rollout(rollout.name))
    }

    private func switchTags(to content: Rollout.Content) async throws {
        var moved: [Reference] = []
        for (tag, target) in try content.tags(prefetcher) {
            guard var reference = try await store.peekReference(target.link) else {
                throw ContentFailure(.notFound, "\(target.link) is no longer stored")
            }
            let current = try await store.peekReference(tag)
            guard current?.digest != reference.digest || current?.access != reference.access else { continue }
            reference.name = tag
            // This origin keeps the node from telling its peers that the upstream has this tag.
            reference.origin = .imported
            reference.verified = .notApplicable
            reference.learned = .now
            reference.checked = .now
            moved.append(reference)
        }
        if !moved.isEmpty { try await store.setReferences(moved, evenIfFull: true) }
    }

    private mutating func survey(_ revision: Rollout, _ plan: SitePlan) async throws -> SitePlan.Survey {
        var current =
            fetcher.flatMap { $0.revision == revision ? $0 : nil }
            ?? RevisionFetcher(revision, environment, records) { [environment] in
                Self.view(environment).neighbors
            }
        let found = try await current.survey(mayDownload: plan.mayDownload(revision))
        if revision.content == records.records.value[rollout.name]?.active.content, plan.mayDownload(revision)
        {
            await current.repairAttestations()
        }
        fetcher = current
        parts = found
        var survey = SitePlan.Survey(found)
        guard revision.delivery.replicas != nil, let cluster = environment.node.cluster else { return survey }
        let neighbors = Set(view.neighbors)
        for part in found.missing where neighbors.isDisjoint(with: await cluster.holders(of: part)) {
            return survey
        }
        survey.isAtNeighbors = true
        return survey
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
    private mutating func fetch(_ revision: Rollout, during window: WeekHours?, _ plan: SitePlan) async throws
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
    private func download(_ parts: Prefetcher.Survey, during window: WeekHours?, _ plan: SitePlan)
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
                    guard view.isOpen(window) else { return nil }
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
