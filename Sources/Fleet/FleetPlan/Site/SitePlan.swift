import FleetModel

/// Decides the steps of one attempt to bring the newest revision of a rollout onto a node. It does no I/O and reads no
/// clock. `UpkeepPlan` looks after the revision once it is active.
///
/// Content is held before it is fetched, and a revision becomes active only when all of it is stored and checked. An
/// attempt may end after any step, as in a power cut, and the next one starts from what is stored.
package struct SitePlan: RolloutPlan {
    /// Why a revision is installed.
    private enum Purpose: Equatable {
        case newest
        /// This node is behind the last released revision, and cannot get the candidate yet.
        case released(thenNewest: Bool)
        /// The site's record has the revision, and this node cannot activate a later one yet.
        case missed
    }

    /// What is decided when the queued steps are done.
    private enum Stage {
        case start, choice, untargeted, checks, survey
        case download(DownloadPlan)
        case verification, holding
        /// The contents were held before the activation.
        case activation(replacing: [Rollout.Content])
        case end
    }

    /// The result of an attempt that has applied the revision's settings ahead of its content.
    package static let waitingForSettings = RolloutProgress(.waiting, "for the new settings to apply")

    /// The newest signed revision.
    private let rollout: Rollout
    private let isInitial: Bool
    private var view: SiteView
    private var revision: Rollout
    private var purpose = Purpose.newest
    private var stage = Stage.start
    private var queue: [Step] = []
    private var survey = Survey()
    private var standing = SharedTags.Standing()

    /// - Parameter isInitial: whether the rollout is older than this machine, and has not been installed yet.
    package init(_ rollout: Rollout, isInitial: Bool, _ view: SiteView) {
        self.rollout = rollout
        self.isInitial = isInitial
        self.view = view
        revision = rollout
    }

    /// Makes this attempt only release what the node keeps of the rollout.
    package mutating func release() { release(finishing: RolloutProgress(.untargeted)) }

    /// Returns the next step. The result `complete` means that the newest revision is active.
    /// - Parameter outcome: that of the last step, or `done` at the start.
    package mutating func next(after outcome: Outcome, _ view: SiteView) -> Step {
        self.view = view
        switch outcome {
        case .done, .space, .gains: break
        case .survey(let survey): self.survey = survey
        case .tags(let standing): self.standing = standing
        case .failed(let reason): fail(reason)
        case .denied(let reason): applySettingsEarly(orFail: reason)
        }
        while queue.isEmpty {
            switch stage {
            case .start: start()
            case .choice: chooseRevision()
            case .untargeted: keepOrReleaseUntargeted()
            case .checks: startSurvey()
            case .survey: startDownload()
            case .download(var download):
                let decision = download.next(after: outcome, view)
                stage = .download(download)
                follow(decision)
            case .verification: holdForActivation()
            case .holding: activate()
            case .activation(let replaced): switchTags(replacing: replaced)
            case .end: end(with: RolloutProgress(.complete))
            }
        }
        return queue.removeFirst()
    }

    package func report(of progress: RolloutProgress) -> RolloutProgress? {
        guard purpose != .newest else { return progress }
        // The state stays `waiting`, because it refers to the newest revision.
        let state = progress.label + (progress.detail.map { " \($0)" } ?? "")
        if purpose == .missed {
            return RolloutProgress(
                .waiting, "for revision \(revision.revision), which the site's other nodes serve: \(state)")
        }
        return RolloutProgress(
            .waiting, "for the canary sites; released revision \(revision.revision): \(state)")
    }

    package func mayDownload(_ view: SiteView) -> Bool { view.isOpen(schedule(of: revision)?.delivery.hours) }

    // MARK: the record

    /// The saved record, with the results of the programs so far. Both can change during a long download.
    private var installed: InstalledRollout? {
        var record = view.records[rollout.name]
        record?.noteRuns(view.runs)
        return record
    }

    private var kept: [Rollout.Content] { view.records[rollout.name]?.contents ?? [] }

    private mutating func save(_ record: InstalledRollout?) {
        if record != view.records[rollout.name] { queue.append(.save(record)) }
    }

    // MARK: choosing the revision

    private var isNewMachine: Bool { view.records[rollout.name] == nil && isInitial }
    private var isRejected: Bool { installed?.rejected == rollout.content }
    private var awaitsCanaries: Bool { !rollout.promoted && !rollout.isCanary(view.site) }

    /// The released revision, if the newest one is a candidate and this node is behind both.
    private var missingRelease: Rollout? {
        guard !rollout.promoted, var released = rollout.releasedRevision, released.targets(view.site),
            released.id > installed?.active.id ?? 0, released.content != installed?.rejected
        else { return nil }
        released.withdrawn = rollout.withdrawn
        return released
    }

    /// The revision that the site has activated without this node, unless it is no longer good or a rollback here has come after it.
    private var missedRevision: Rollout? {
        guard var leading = view.leadingRevision, leading.targets(view.site),
            leading.id == rollout.id || leading.id < rollout.id && rollout.hasReleased(leading)
        else { return nil }
        if let record = view.records[rollout.name] {
            guard leading.id > record.active.id else { return nil }
            let isRolledBack = record.rejected != nil && leading.id <= record.order.newest
            guard !isRolledBack, leading.content != record.rejected else { return nil }
        }
        leading.withdrawn = rollout.withdrawn
        return leading
    }

    /// The missed revision, if the one that this node would install otherwise is later, and has to wait.
    private var revisionToCatchUpWith: Rollout? {
        guard let missed = missedRevision, missed.id != rollout.id else { return nil }
        guard let next = awaitsCanaries ? missingRelease : rollout else { return missed }
        return missed.id < next.id && !view.isOpen(next.delivery.hours) ? missed : nil
    }

    private mutating func start() {
        if rollout.removed {
            queue = [.endFirstInstall]
            return release()
        }
        var record = installed
        record?.review(rollout, at: view.site)
        let hasNothingToInstall = awaitsCanaries && missingRelease == nil && revisionToCatchUpWith == nil
        if isRejected || hasNothingToInstall || !rollout.targets(view.site) { record?.earlySettings = nil }
        save(record)
        stage = .choice
    }

    private mutating func chooseRevision() {
        if !rollout.targets(view.site) {
            guard installed != nil else { return release() }
            queue = [.switchTags(of: kept)]
            stage = .untargeted
        } else if isRejected {
            // A new machine may have followed the rollback of its site.
            queue = [.endFirstInstall]
            stay(RolloutProgress(.rolledBack, "an operator ran `edgenode rollout rollback` at the site"))
        } else if let revisionToCatchUpWith {
            install(revisionToCatchUpWith, for: .missed)
        } else if awaitsCanaries {
            guard let missingRelease else { return stay(RolloutProgress(.waiting, "for the canary sites")) }
            install(missingRelease, for: .released(thenNewest: false))
        } else if isNewMachine, !isDue(rollout), let missingRelease {
            install(missingRelease, for: .released(thenNewest: true))
        } else {
            install(rollout, for: .newest)
        }
    }

    /// Without the rollout's tags, the clients would get the parent's, which may point to builds that are not released.
    private mutating func keepOrReleaseUntargeted() {
        if standing.isTakenOver { return release() }
        let reason =
            "it is served until another rollout needs its tags or its space; "
            + "to release it now, run `edgenode rollout remove` on \(view.name)"
        stay(RolloutProgress(.untargeted, reason))
    }

    private mutating func stay(_ progress: RolloutProgress) {
        queue += [.hold(kept, pending: nil), .finish(progress)]
    }

    /// The tags that other rollouts share return to them before the holds end.
    private mutating func release(finishing progress: RolloutProgress) {
        if installed != nil { queue += [.save(nil), .switchTags(of: kept)] }
        queue += [.hold([], pending: nil), .finish(progress)]
    }

    // MARK: windows

    /// Returns the revision if its window applies. A node joins the site's other nodes at any time. Without them, a new
    /// machine has nothing to serve, so it installs a released revision at any time.
    private func schedule(of revision: Rollout) -> Rollout? {
        if let missed = missedRevision { return missed.id == revision.id ? nil : revision }
        return isNewMachine && revision.promoted ? nil : revision
    }

    /// Whether the window allows a revision to be activated now.
    private func isDue(_ revision: Rollout) -> Bool {
        installed?.active.content == revision.content || view.isOpen(schedule(of: revision)?.delivery.hours)
    }

    // MARK: installing

    /// Until a new machine has its own tags, its clients get the parent's, which may point to another build than
    /// the site's.
    private var switchesEarly: Bool {
        isNewMachine && (purpose != .newest || revision.restores != nil || missedRevision?.id == revision.id)
    }

    private mutating func install(_ next: Rollout, for purpose: Purpose) {
        revision = next
        self.purpose = purpose
        if installed?.active.content == revision.content {
            countTransfer(plainBytes: 0)
            stage = .verification
            return
        }
        // A rollback wins over an operator's pin.
        if revision.restores == nil { queue.append(.check(.pins, revision)) }
        if view.acceptsSettings, revision.content.settings != nil {
            queue.append(.check(.settings, revision))
        }
        queue.append(.check(.policy, revision))
        stage = .checks
    }

    private mutating func startSurvey() {
        let content = revision.content
        queue.append(switchesEarly ? .hold([content], pending: nil) : .hold(kept, pending: content))
        queue.append(.survey(revision))
        if switchesEarly { queue.append(.switchTags(of: [content], activating: revision)) }
        stage = .survey
    }

    private mutating func countTransfer(plainBytes: Int64) {
        guard purpose == .newest, installed?.active.id != revision.id else { return }
        queue.append(.countTransfer(revision, plainBytes: plainBytes))
    }

    private mutating func startDownload() {
        countTransfer(plainBytes: view.isReplica(of: revision) ? survey.neededBytes : 0)
        stage = .download(DownloadPlan(revision, survey, inWindowOf: schedule(of: revision), list: rollout))
    }

    private mutating func follow(_ decision: DownloadPlan.Decision) {
        switch decision {
        case .perform(let step): queue = [step]
        case .stored: verify()
        case .waiting(let progress): end(with: progress)
        case .lacksSpace(let reason): queue = [.hold(kept, pending: nil), failure(reason)]
        }
    }

    /// Content that the node holds has got its attachments before, so a rollback to it needs no network.
    private mutating func verify() {
        if !kept.contains(revision.content) {
            queue += [.fetchAttachments(revision.content), .check(.requirements, revision)]
            if survey.lacksForeignLayers, view.isReplica(of: revision), mayDownload(view) {
                queue.append(.fetchForeignLayers(during: schedule(of: revision)?.delivery.hours))
            }
        }
        queue.append(.check(.checksums, revision))
        stage = .verification
    }

    /// A held tag is never revalidated, so it keeps the digest that is set next.
    private mutating func holdForActivation() {
        guard isDue(revision) else { return end(with: survey.waiting(forWindowOf: revision)) }
        if !kept.contains(revision.content) { queue = [.hold(kept + [revision.content], pending: nil)] }
        stage = .holding
    }

    /// The tags follow the saved records, so the record comes first.
    private mutating func activate() {
        var record = InstalledRollout(activating: revision, isNewest: purpose == .newest, after: installed)
        if isNewMachine, revision.promoted { record.isFirstInstall = true }
        save(record)
        stage = .activation(replacing: installed?.active.id == revision.id ? [] : kept + [revision.content])
    }

    private mutating func switchTags(replacing replaced: [Rollout.Content]) {
        if !replaced.isEmpty { queue.append(.switchTags(of: replaced)) }
        queue += [.endFirstInstall, .hold(kept, pending: nil)]
        stage = .end
    }

    // MARK: results

    /// Ends the work on the current revision.
    private mutating func end(with progress: RolloutProgress) {
        if purpose == .released(thenNewest: true) { return install(rollout, for: .newest) }
        if purpose == .missed, progress.state == .complete {
            purpose = .newest
            stage = .choice
            return
        }
        queue.append(.finish(report(of: progress) ?? progress))
    }

    private func failure(_ reason: String) -> Step {
        let prefix = purpose == .newest ? "" : "released revision \(revision.revision): "
        return .finish(RolloutProgress(.failed, prefix + reason))
    }

    private mutating func fail(_ reason: String) { abort(with: failure(reason)) }

    /// An attempt that ends at its first checks has not set the holds yet. The active revision needs them all the same.
    private mutating func abort(with result: Step, saving record: InstalledRollout? = nil) {
        queue = record.map { [.save($0)] } ?? []
        if case .checks = stage, installed != nil { queue.append(.hold(kept, pending: nil)) }
        queue.append(result)
        stage = .end
    }

    /// The new revision may lift the distributed rule that denies its content.
    private mutating func applySettingsEarly(orFail reason: String) {
        let settings = revision.content.settings ?? ""
        guard view.acceptsSettings, var record = installed, settings != record.settings ?? "" else {
            return fail(reason)
        }
        guard isDue(revision) else {
            let waiting = RolloutProgress(.waiting, survey.waiting(forWindowOf: revision).detail)
            return abort(with: .finish(report(of: waiting) ?? waiting))
        }
        record.earlySettings = settings
        abort(with: .finish(Self.waitingForSettings), saving: record)
    }
}
