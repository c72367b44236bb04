import Bandwidth
import FleetModel
import Gossip
import Support

/// Decides the steps of one attempt to bring a rollout onto a node. It does no I/O and reads no clock.
///
/// Content is held before it is fetched, and the tags switch only when all of it is stored and checked. An attempt may
/// end after any step, as in a power cut, and the next one starts from what is stored.
package struct SitePlan: Sendable {
    /// Why a revision is installed.
    private enum Purpose: Equatable {
        case newest
        /// This node is behind the last released revision, and cannot get the candidate yet.
        case released(thenNewest: Bool)
        /// This node stays at its revision for the given reason, and keeps it complete.
        case active(RolloutProgress)
    }

    /// What is decided when the queued steps are done.
    private enum Stage {
        case start, survey, space, fetch, verification, activation
        case spaceWithoutPrevious(fitsWithPrevious: Bool)
    }

    /// The result of an attempt that has applied the revision's settings ahead of its content.
    package static let waitingForSettings = RolloutProgress(.waiting, "for the new settings to apply")

    /// The newest signed revision.
    private let rollout: Rollout
    private let isInitial: Bool
    private var view: SiteView
    private var installed: InstalledRollout?
    private var revision: Rollout
    private var purpose = Purpose.newest
    private var stage = Stage.start
    private var queue: [Step] = []
    private var survey = Survey()
    private var space = Space(forContent: 0, besideDeltas: 0)

    /// - Parameter isInitial: whether the rollout is older than this machine, and has not been installed yet.
    package init(_ rollout: Rollout, installed: InstalledRollout?, isInitial: Bool, _ view: SiteView) {
        self.rollout = rollout
        self.isInitial = isInitial
        self.installed = installed
        self.view = view
        revision = rollout
    }

    /// Makes this attempt only complete the active revision and point the tags at it, after a local rollback.
    package mutating func restoreActive() { stay(RolloutProgress(.rolledBack)) }

    /// Makes this attempt only release what the node keeps of the rollout.
    package mutating func release() { release(finishing: RolloutProgress(.untargeted)) }

    /// Returns the next step.
    /// - Parameter outcome: that of the last step, or `done` at the start.
    package mutating func next(after outcome: Outcome, _ view: SiteView) -> Step {
        self.view = view
        switch outcome {
        case .done: break
        case .survey(let survey): self.survey = survey
        case .space(let space): self.space = space
        case .failed(let reason): fail(reason)
        case .denied(let reason): applySettingsEarly(orFail: reason)
        }
        while queue.isEmpty {
            switch stage {
            case .start: start()
            case .survey: planFetch()
            case .space: makeRoom()
            case .spaceWithoutPrevious(let fits): dropPrevious(fitsWithPrevious: fits)
            case .fetch: if survey.isComplete { verify() } else { waitForWindow() }
            case .verification: if isDue(revision) { activate() } else { waitForWindow() }
            case .activation: complete()
            }
        }
        return queue.removeFirst()
    }

    /// Returns what to report for the progress of the revision that is being installed, or nil for nothing.
    package func report(of progress: RolloutProgress) -> RolloutProgress? {
        switch purpose {
        case .newest: return progress
        case .active: return nil
        case .released:
            // The state stays `waiting`, because it refers to the candidate.
            let state = progress.label + (progress.detail.map { " \($0)" } ?? "")
            return RolloutProgress(
                .waiting, "for the canary sites; released revision \(revision.revision): \(state)")
        }
    }

    // MARK: choosing the revision

    private var isNewMachine: Bool { installed == nil && isInitial }

    /// The released revision, if the newest one is a candidate and this node is behind both.
    private var missingRelease: Rollout? {
        guard !rollout.promoted, let released = rollout.releasedRevision, released.targets(view.site),
            released.id > installed?.active.id ?? 0, released.content != installed?.rejected
        else { return nil }
        return released
    }

    private mutating func start() {
        func advice(_ verb: String) -> String { "`edgenode rollout \(verb)`" }
        if rollout.removed {
            queue = [.endFirstInstall]
            release()
        } else if !rollout.targets(view.site) {
            reportAndStay(.untargeted, "release its content with \(advice("remove")) on \(view.name)")
        } else if installed?.rejected == rollout.content {
            reportAndStay(.rolledBack, "an operator ran \(advice("rollback")) on \(view.name)")
        } else if !rollout.promoted, !rollout.isCanary(view.site) {
            guard let missingRelease else { return reportAndStay(.waiting, "for the canary sites") }
            install(missingRelease, for: .released(thenNewest: false))
        } else if isNewMachine, !isDue(rollout), let missingRelease {
            install(missingRelease, for: .released(thenNewest: true))
        } else {
            install(rollout, for: .newest)
        }
    }

    private mutating func reportAndStay(_ state: RolloutProgress.State, _ reason: String) {
        let progress = RolloutProgress(state, reason)
        queue.append(.report(progress))
        stay(progress)
    }

    private mutating func stay(_ progress: RolloutProgress) {
        guard let installed else { return release(finishing: progress) }
        install(installed.active, for: .active(progress))
    }

    private mutating func release(finishing progress: RolloutProgress) {
        queue += [.save(nil), .hold([], pending: nil), .finish(progress)]
    }

    // MARK: windows

    /// A new machine has nothing to serve, so it installs a released revision at any time.
    private func window(of revision: Rollout) -> WeekHours? {
        isNewMachine && revision.promoted ? nil : revision.delivery.hours
    }

    /// Whether the window allows a revision's content to be downloaded now.
    package func mayDownload(_ revision: Rollout) -> Bool { view.isOpen(window(of: revision)) }

    /// Whether the window allows a revision to be activated now.
    private func isDue(_ revision: Rollout) -> Bool {
        installed?.active.content == revision.content || mayDownload(revision)
    }

    private var windowDetail: String { "for the window \(revision.delivery.window ?? "")" }

    private mutating func waitForWindow() { end(with: survey.progress(.waiting, windowDetail)) }

    // MARK: installing

    /// Until a new machine has its own tags, its clients get the parent's, which point to the candidate or to the build
    /// that was rolled back.
    private var switchesEarly: Bool { isNewMachine && (revision != rollout || revision.restores != nil) }

    /// The nodes of a zone agree on the replicas by ranking those that are up.
    private var isReplica: Bool {
        guard let count = revision.delivery.replicas else { return true }
        func rank(_ node: NodeID) -> Digest { Digest(of: node.bytes + revision.name.utf8) }
        return view.neighbors.count { rank($0) < rank(view.node) } < count
    }

    /// The active revision and the previous one, which stays for a rollback.
    private var kept: [Rollout.Content] { installed?.contents ?? [] }

    private mutating func install(_ next: Rollout, for purpose: Purpose) {
        revision = next
        self.purpose = purpose
        let content = revision.content
        queue.append(.check(.tags, content))
        if view.acceptsSettings, content.settings != nil { queue.append(.check(.settings, content)) }
        if revision == rollout || revision != installed?.active { queue.append(.check(.policy, content)) }
        queue.append(switchesEarly ? .hold([content], pending: nil) : .hold(kept, pending: content))
        queue.append(.survey(revision))
        if switchesEarly { queue.append(.switchTags(content)) }
        stage = .survey
    }

    private mutating func planFetch() {
        if revision == rollout, installed?.active.id != revision.id {
            queue.append(.countTransfer(revision, plainBytes: isReplica ? survey.neededBytes : 0))
        }
        if !survey.isComplete, isReplica {
            queue.append(.measureSpace)
            stage = .space
        } else if survey.isComplete || survey.isAtNeighbors {
            verify()
        } else {
            end(with: RolloutProgress(.waiting, "for the nodes of this site that store the content"))
        }
    }

    private var contentFits: Bool { survey.neededBytes <= space.forContent }
    private var deltasFit: Bool { survey.neededBytes <= space.besideDeltas }

    private mutating func makeRoom() {
        if contentFits, deltasFit { return fetch() }
        guard let installed, installed.previous != nil else { return keepPrevious(fits: contentFits) }
        queue += [.hold([installed.active.content], pending: revision.content), .measureSpace]
        stage = .spaceWithoutPrevious(fitsWithPrevious: contentFits)
    }

    /// Gives up the previous revision if only that makes room for the content, or for the temporary files of its deltas.
    private mutating func dropPrevious(fitsWithPrevious: Bool) {
        guard contentFits, deltasFit || !fitsWithPrevious else { return keepPrevious(fits: fitsWithPrevious) }
        installed?.previous = nil
        queue.append(.save(installed))
        fetch()
    }

    /// If just the content fits, the rollout continues, and reports the layers that cross whole.
    private mutating func keepPrevious(fits: Bool) {
        queue.append(.hold(kept, pending: fits ? revision.content : nil))
        if fits { return fetch() }
        let (needed, available) = ((survey.neededBytes >> 20) + 1, space.forContent >> 20)
        queue.append(
            failure(
                "not enough space: needs \(needed) MiB, has \(available) MiB; raise store.capacity or free disk space"
            ))
    }

    private mutating func fetch() {
        guard mayDownload(revision) else { return waitForWindow() }
        queue.append(.fetch(revision, during: window(of: revision)))
        stage = .fetch
    }

    private mutating func verify() {
        let content = revision.content
        if installed?.active.content != content {
            queue += [.fetchAttachments(content), .check(.requirements, content)]
            if survey.lacksForeignLayers, isReplica, mayDownload(revision) {
                queue.append(.fetchForeignLayers(during: window(of: revision)))
            }
        }
        queue.append(.check(.checksums, content))
        stage = .verification
    }

    /// A held tag is never revalidated, so it keeps the digest that is set here.
    private mutating func activate() {
        queue += [.hold(kept + [revision.content], pending: nil), .switchTags(revision.content)]
        let isFirstInstall = isNewMachine && revision.promoted
        installed = InstalledRollout(activating: revision, isNewest: revision == rollout, after: installed)
        if isFirstInstall { installed?.isFirstInstall = true }
        queue += [.save(installed), .endFirstInstall, .hold(kept, pending: nil)]
        if purpose == .newest { queue.append(.check(.clients, revision.content)) }
        stage = .activation
    }

    private mutating func complete() {
        var progress = survey.progress(.complete)
        progress.bytes = survey.totalBytes
        if revision.content.settings != nil, !view.acceptsSettings {
            progress.detail = "the settings are ignored: fleet.accept_settings is false"
        }
        end(with: progress)
    }

    // MARK: results

    /// Ends the work on the current revision.
    private mutating func end(with progress: RolloutProgress) {
        switch purpose {
        case .released(thenNewest: true): install(rollout, for: .newest)
        case .active(let reason): queue.append(.finish(reason))
        default: queue.append(.finish(report(of: progress) ?? progress))
        }
    }

    private func failure(_ reason: String) -> Step {
        let prefix = if case .released = purpose { "released revision \(revision.revision): " } else { "" }
        return .finish(RolloutProgress(.failed, prefix + reason))
    }

    private mutating func fail(_ reason: String) { queue = [failure(reason)] }

    /// The new revision may lift the distributed rule that denies its content.
    private mutating func applySettingsEarly(orFail reason: String) {
        let settings = rollout.content.settings ?? ""
        guard purpose == .newest, view.acceptsSettings, let installed, settings != installed.settings ?? ""
        else { return fail(reason) }
        guard isDue(rollout) else {
            queue = [.finish(RolloutProgress(.waiting, windowDetail))]
            return
        }
        self.installed?.earlySettings = settings
        queue = [.save(self.installed), .finish(Self.waitingForSettings)]
    }
}
