import Access
import Bandwidth
import ChunkStore
import FleetModel
import Gossip
import OCI
import Prefetch
import Support
import Synchronization

/// One attempt to bring a rollout onto this node: it pins, fetches and checks the content, and then switches the tags.
/// An attempt may be canceled or killed at any point and repeated.
struct RolloutInstaller: Sendable {
    static let waitingForSettings = RolloutProgress(.waiting, "for the new settings to apply")

    /// The newest signed revision.
    let rollout: Rollout
    let node: NodeID
    let environment: FleetEnvironment
    let library: RolloutLibrary
    let records: SiteRecords
    let pins: ManagedPins
    let report: @Sendable (RolloutProgress) -> Void

    private var prefetcher: Prefetcher { environment.prefetcher }
    private var store: ChunkStore { prefetcher.store }
    private var record: SiteRecords.Record? { records.records.value[rollout.name] }

    /// Whether this machine was set up after the rollout was created, and has no revision of it yet.
    private var isNewMachine: Bool {
        record == nil && records.initialRollouts.value?.contains(rollout.name) == true
    }

    /// The released revision, if the newest one is a candidate and this node is behind both.
    private var missingRelease: Rollout? {
        guard !rollout.promoted, let released = rollout.releasedRevision, released.targets(environment.site),
            released.id > record?.active.id ?? 0, released.content != record?.rejected
        else { return nil }
        return released
    }

    func run() async throws -> RolloutProgress {
        if rollout.removed {
            try await records.removeInitialRollout(rollout.name)
            try await release()
            return RolloutProgress(.untargeted)
        }
        let reasonToStay: RolloutProgress? =
            if !rollout.targets(environment.site) {
                RolloutProgress(
                    .untargeted, "release its content with `edgenode rollout remove` on this node")
            } else if record?.rejected == rollout.content {
                RolloutProgress(
                    .rolledBack, "an operator ran `edgenode rollout rollback` on \(environment.name)")
            } else if !rollout.promoted, !rollout.isCanary(environment.site) {
                RolloutProgress(.waiting, "for the canary sites")
            } else { nil }
        if let reasonToStay {
            if reasonToStay.state == .waiting, let released = missingRelease {
                return try await catchUp(with: released)
            }
            report(reasonToStay)
            try await restoreActive()
            return reasonToStay
        }
        if isNewMachine, !isDue(rollout), let released = missingRelease {
            _ = try await catchUp(with: released)
        }
        do {
            let progress = try await install(rollout, report: report)
            if progress.state == .complete { try rollout.content.checkClients(environment) }
            return progress
        } catch let failure as Prefetcher.Failure {
            // The new revision may lift the distributed rule that denies its content.
            let settings = rollout.content.settings ?? ""
            guard failure.isDenial, environment.acceptsSettings, var next = record,
                settings != next.earlySettings ?? next.active.content.settings ?? ""
            else { throw failure }
            guard isDue(rollout) else { return waitingForWindow(of: rollout) }
            next.earlySettings = settings
            try await records.set(next, for: rollout.name)
            return Self.waitingForSettings
        }
    }

    /// Installs the released revision. The state stays `waiting`, because it refers to the candidate.
    private func catchUp(with released: Rollout) async throws -> RolloutProgress {
        let waiting: @Sendable (RolloutProgress) -> RolloutProgress = { progress in
            let state = progress.label + (progress.detail.map { " \($0)" } ?? "")
            return RolloutProgress(
                .waiting, "for the canary sites; released revision \(released.revision): \(state)")
        }
        do { return waiting(try await install(released) { report(waiting($0)) }) } catch let failure
            as Prefetcher.Failure
        {
            throw Prefetcher.Failure("released revision \(released.revision): \(failure)")
        }
    }

    /// Makes the active revision complete, and points the tags at it.
    func restoreActive() async throws {
        guard let active = record?.active else { return try await release() }
        _ = try await install(active) { _ in }
    }

    func release() async throws {
        try await records.set(nil, for: rollout.name)
        try await pins.set([], for: .rollout(rollout.name))
    }

    private func waitingForWindow(of revision: Rollout) -> RolloutProgress {
        RolloutProgress(.waiting, "for the window \(revision.delivery.window ?? "")")
    }

    /// A new machine has nothing to serve, so it installs a released revision at any time.
    private func window(of revision: Rollout) -> WeekHours? {
        isNewMachine && revision.promoted ? nil : revision.delivery.hours
    }

    /// Whether the window allows a revision to be activated now.
    private func isDue(_ revision: Rollout) -> Bool {
        record?.active.content == revision.content || environment.isOpen(window(of: revision))
    }

    private func install(_ revision: Rollout, report: @escaping @Sendable (RolloutProgress) -> Void)
        async throws
        -> RolloutProgress
    {
        let content = revision.content
        try await checkTags(of: content)
        if environment.acceptsSettings, let defect = content.settings.flatMap(environment.settingsDefect) {
            throw Prefetcher.Failure("the settings are invalid on this node: \(defect)")
        }
        if revision == rollout || revision != record?.active { try await checkPolicy(of: content) }
        // Until a new machine has its own tags, its clients get the parent's, which point to the candidate
        // or to the build that was rolled back.
        let switchesEarly = isNewMachine && (revision != rollout || revision.restores != nil)
        try await pin(pending: content, withTags: switchesEarly)
        let files = try content.moduleFiles()
        var survey = try await prefetcher.survey(content.imageReferences, files: files)
        if switchesEarly { try await switchTags(to: revision) }
        if revision == rollout, record?.active.id != revision.id {
            await records.transfers.begin(
                revision, plainBytes: isReplica(of: revision) ? survey.neededBytes : 0)
        }
        if !survey.missing.isEmpty, isReplica(of: revision) {
            try await checkSpace(for: survey, of: content)
            guard try await fetchRecording(survey, of: revision, report: report) else {
                return Self.progress(.waiting, survey, waitingForWindow(of: revision).detail)
            }
            survey = try await prefetcher.survey(content.imageReferences, files: files)
            if let part = survey.missing.first { throw Prefetcher.notStored(part, store) }
        } else if await !neighborsHave(survey.missing) {
            return RolloutProgress(.waiting, "for the nodes of this site that store the content")
        }
        if record?.active.content != content {
            await prefetcher.fetchAttachments(of: content.imageReferences)
            try await checkRequirements(of: content)
            if !survey.foreign.isEmpty, isReplica(of: revision) {
                var optional = survey
                optional.missing = survey.foreign
                optional.totalBytes += optional.missingBytes
                // Clients fetch a foreign layer from its own URL if the registry does not have it.
                _ = try? await fetch(optional, during: window(of: revision), report: report)
                try Task.checkCancellation()
            }
        }
        try await checkSums(of: content)
        guard isDue(revision) else {
            return Self.progress(.waiting, survey, waitingForWindow(of: revision).detail)
        }
        try await activate(revision)
        var progress = Self.progress(.complete, survey)
        progress.bytes = survey.totalBytes
        if content.settings != nil, !environment.acceptsSettings {
            progress.detail = "the settings are ignored: fleet.accept_settings is false"
        }
        return progress
    }

    private static func progress(
        _ state: RolloutProgress.State, _ survey: Prefetcher.Survey, _ detail: String? = nil
    )
        -> RolloutProgress
    {
        var progress = RolloutProgress(state, detail)
        (progress.bytes, progress.totalBytes) = (survey.totalBytes - survey.missingBytes, survey.totalBytes)
        return progress
    }

    // MARK: checks

    private func checkTags(of content: Rollout.Content) async throws {
        let others = library.lists.value.values.map(\.rollout).filter {
            $0.name != rollout.name && records.records.value[$0.name] != nil
        }
        let claims = others.map { (name: $0.name, tags: (try? $0.content.tags(prefetcher)) ?? [:]) }
        for (tag, target) in try content.tags(prefetcher) {
            guard try await store.peekReference(tag)?.digest ?? target.digest != target.digest else {
                continue
            }
            if let rival = claims.first(where: { $0.tags[tag]?.digest ?? target.digest != target.digest }) {
                throw Prefetcher.Failure(
                    "rollout \(rival.name) has \(tag) at another digest; create both again at the head office"
                )
            }
            if let pin = try await pins.operatorPin(matching: tag) {
                throw Prefetcher.Failure(
                    "the pin \(pin) keeps \(tag) at another digest; unpin it on this node")
            }
        }
    }

    /// Content is fetched by digest, so rules for tags would otherwise go unnoticed.
    private func checkPolicy(of content: Rollout.Content) async throws {
        for image in content.imageReferences {
            let subject = PolicySubject.image(
                try prefetcher.storedRepository(of: image), tag: image.tag, digest: image.digest)
            try require(await environment.policy.verdict(on: subject).value, for: image)
        }
    }

    /// Content that was already stored has not been requested, so a missing signature would otherwise go unnoticed.
    private func checkRequirements(of content: Rollout.Content) async throws {
        for image in content.imageReferences {
            guard let digest = image.digest else { continue }
            let manifest = PolicyContent.manifest(
                try prefetcher.storedRepository(of: image), tag: image.tag, digest)
            try require(await environment.policy.verdict(onContent: manifest).value, for: image)
        }
    }

    private func require(_ verdict: PolicyVerdict, for image: ImageReference) throws {
        guard case .deny(let reason) = verdict else { return }
        throw Prefetcher.Failure("this node's policy denies \(image): \(reason)", isDenial: true)
    }

    /// Gives up the previous revision if only that makes room for the content, or for the temporary files of its deltas.
    /// If just the content fits, the rollout continues, and reports the layers that cross whole.
    private func checkSpace(for survey: Prefetcher.Survey, of content: Rollout.Content) async throws {
        let needed = survey.neededBytes
        let temporary = await environment.temporaryBytes(survey.missing)
        func room() async throws -> (content: Int64, fitsDeltas: Bool) {
            let pinned = try await store.pinnedBytes()
            let (limit, disk) = (try await store.sizeLimit(), try await store.diskLimit())
            // Temporary files may exceed the capacity.
            return (max(0, limit - pinned), needed + temporary <= disk - pinned)
        }
        var available = try await room()
        let fitsContent = needed <= available.content
        if fitsContent, available.fitsDeltas { return }
        if var next = record, next.previous != nil {
            try await pin(pending: content, withPrevious: false)
            available = try await room()
            next.previous = nil
            if needed <= available.content, available.fitsDeltas || !fitsContent {
                return try await records.set(next, for: rollout.name)
            }
        }
        try await pin(pending: fitsContent ? content : nil)
        if fitsContent { return }
        throw Prefetcher.Failure(
            "not enough space: needs \((needed >> 20) + 1) MiB, has \(available.content >> 20) MiB; "
                + "raise store.capacity or free disk space")
    }

    private func checkSums(of content: Rollout.Content) async throws {
        for file in content.files {
            guard let wanted = file.h1,
                let found = try await store.peekReference(ReferenceName(file.name))?.h1,
                found != wanted
            else { continue }
            throw Prefetcher.Failure(
                "\(file.name) has the checksum \(found) here, but \(wanted) at the head office")
        }
    }

    // MARK: replicas

    /// The nodes of a zone agree on the replicas by ranking those that are up.
    private func isReplica(of revision: Rollout) -> Bool {
        guard let count = revision.delivery.replicas, let neighbors = environment.cluster?.neighbors else {
            return true
        }
        func rank(_ node: NodeID) -> Digest { Digest(of: node.bytes + revision.name.utf8) }
        return neighbors.count { rank($0) < rank(node) } < count
    }

    private func neighborsHave(_ parts: [Prefetcher.Part]) async -> Bool {
        let neighbors = Set(environment.cluster?.neighbors ?? [])
        for part in parts where neighbors.isDisjoint(with: await environment.cluster?.holders(part) ?? []) {
            return false
        }
        return true
    }

    // MARK: fetching

    /// Fetches the missing parts of a revision, and records the traffic and the layers that crossed whole.
    /// - Returns: false if the window is closed, or closed before the end.
    private func fetchRecording(
        _ survey: Prefetcher.Survey, of revision: Rollout,
        report: @escaping @Sendable (RolloutProgress) -> Void
    ) async throws -> Bool {
        let result: Result<Bool, any Error>
        do {
            result = .success(
                try await records.transfers.measure(
                    revision, limit: survey.neededBytes, counter: environment.wanBytes
                ) { try await fetch(survey, during: window(of: revision), report: report) })
        } catch { result = .failure(error) }
        var reasons: [String: String] = [:]
        for part in survey.missing { reasons[part.name.text] = await environment.wholeLayerReason(part) }
        await records.transfers.record(wholeLayers: reasons, of: revision)
        return try result.get()
    }

    /// - Returns: false if the window is closed, or closed before the end.
    private func fetch(
        _ survey: Prefetcher.Survey, during hours: WeekHours?,
        report: @escaping @Sendable (RolloutProgress) -> Void
    ) async throws -> Bool {
        guard environment.isOpen(hours) else { return false }
        let received = Watched(Int64(0))
        return try await withThrowingTaskGroup(of: Bool.self) { group in
            group.addTask {
                try await prefetcher.fetch(survey.missing) { count in received.update { $0 = count } }
                return true
            }
            group.addTask {
                var estimator = RateEstimator()
                await PeriodicTask.run {
                    guard environment.isOpen(hours) else { return nil }
                    var progress = Self.progress(.fetching, survey)
                    let count = received.value
                    progress.bytes += count
                    estimator.note(count, at: .now)
                    progress.secondsLeft = estimator.seconds(for: max(0, survey.missingBytes - count))
                    report(progress)
                    return .milliseconds(500)
                }
                try Task.checkCancellation()
                return false
            }
            defer { group.cancelAll() }
            return try await group.next() ?? false
        }
    }

    // MARK: switching

    /// Pins the active and the previous revision with their tags, and the content of a revision that is not active yet.
    private func pin(pending: Rollout.Content?, withTags: Bool = false, withPrevious: Bool = true)
        async throws
    {
        let installed = [record?.active.content, withPrevious ? record?.previous?.content : nil].compactMap(
            \.self)
        var patterns: Set<String> = []
        for content in installed + (withTags ? [pending].compactMap(\.self) : []) {
            patterns.formUnion(try content.tags(prefetcher).keys.map(\.text))
        }
        for content in installed + [pending].compactMap(\.self) {
            patterns.formUnion(try content.pins(prefetcher))
        }
        let images = (installed + [pending].compactMap(\.self)).flatMap(\.imageReferences)
        try await pins.set(patterns, tags: try prefetcher.tagNames(of: images), for: .rollout(rollout.name))
    }

    /// A pinned tag is never revalidated, so it keeps the digest that is set here.
    private func switchTags(to revision: Rollout) async throws {
        try await pin(pending: revision.content, withTags: true)
        var moved: [Reference] = []
        for (tag, target) in try revision.content.tags(prefetcher) {
            guard var reference = try await store.peekReference(target.link) else {
                throw Prefetcher.Failure("\(target.link) is no longer stored")
            }
            let current = try await store.peekReference(tag)
            guard current?.digest != reference.digest || current?.access != reference.access else { continue }
            // This origin keeps the node from telling its peers that the upstream has this tag.
            (reference.name, reference.origin, reference.verified) = (tag, .imported, .notApplicable)
            (reference.learned, reference.checked) = (.now, .now)
            moved.append(reference)
        }
        if !moved.isEmpty { try await store.setReferences(moved) }
    }

    private func activate(_ revision: Rollout) async throws {
        try await switchTags(to: revision)
        var next = record ?? SiteRecords.Record(active: revision)
        if next.active.content != revision.content { next.previous = next.active }
        (next.active, next.earlySettings) = (revision, nil)
        if revision == rollout, next.rejected != revision.content { next.rejected = nil }
        try await records.set(next, for: rollout.name)
        try await records.removeInitialRollout(rollout.name)
        try await pin(pending: nil)
    }
}
