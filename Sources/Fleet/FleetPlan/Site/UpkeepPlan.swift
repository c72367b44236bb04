import FleetModel

/// Decides the steps of one pass over a revision that the node holds. It does no I/O and reads no clock.
///
/// The passes run beside the attempts of `SitePlan`, so nothing that the newest revision waits for can delay them.
package struct UpkeepPlan: RolloutPlan {
    private enum Stage {
        case start, survey
        case download(DownloadPlan)
        /// The survey is that of the complete revision.
        case checks(SitePlan.Survey)
    }

    private let revision: Rollout
    private let list: Rollout
    private let isActive: Bool
    private var stage = Stage.start
    private var queue: [SitePlan.Step] = []
    private var survey = SitePlan.Survey()
    private var standing = SharedTags.Standing()

    /// Points the tags at the active revision, repairs it at any time, and checks that clients can pull it.
    /// - Parameter list: the newest signed revision; nil if the node has lost it.
    package init(active: Rollout, list: Rollout?) {
        revision = active
        self.list = list ?? active
        isActive = true
    }

    /// Repairs the revision to which a rollback would return, inside the window of `list`. It gives up nothing for that.
    package init(rollbackTarget: Rollout, list: Rollout) {
        revision = rollbackTarget
        self.list = list
        isActive = false
    }

    package mutating func next(after outcome: SitePlan.Outcome, _ view: SiteView) -> SitePlan.Step {
        switch outcome {
        case .survey(let survey): self.survey = survey
        case .tags(let standing): self.standing = standing
        case .failed(let reason), .denied(let reason): return .finish(RolloutProgress(.failed, reason))
        case .done, .space, .gains: break
        }
        while queue.isEmpty {
            switch stage {
            case .start: start(view)
            case .survey: startDownload()
            case .download(var download):
                let decision = download.next(after: outcome, view)
                stage = .download(download)
                follow(decision)
            case .checks(let survey): return .finish(completion(survey, view))
            }
        }
        return queue.removeFirst()
    }

    package func report(of progress: RolloutProgress) -> RolloutProgress? { progress }

    package func mayDownload(_ view: SiteView) -> Bool { view.isOpen(schedule?.delivery.hours) }

    private var schedule: Rollout? { isActive ? nil : list }

    /// The tags do not wait for a repair, because the node can fetch a missing layer when a client asks for it.
    private mutating func start(_ view: SiteView) {
        queue = [.survey(revision)]
        if isActive {
            queue.append(.switchTags(of: view.records[revision.name]?.contents ?? []))
            queue.append(.check(.policy, revision))
        }
        stage = .survey
    }

    private mutating func startDownload() {
        stage = .download(DownloadPlan(revision, survey, inWindowOf: schedule, list: isActive ? list : nil))
    }

    private mutating func follow(_ decision: DownloadPlan.Decision) {
        switch decision {
        case .perform(let step): queue = [step]
        case .waiting(let progress): queue = [.finish(progress)]
        case .lacksSpace(let reason): queue = [.finish(RolloutProgress(.failed, reason))]
        case .stored:
            if isActive { queue = [.check(.checksums, revision), .check(.clients, revision)] }
            stage = .checks(survey)
        }
    }

    private func completion(_ survey: SitePlan.Survey, _ view: SiteView) -> RolloutProgress {
        var notes = [standing.note].compactMap(\.self)
        if revision.content.settings != nil, !view.acceptsSettings {
            notes.append("the settings are ignored: fleet.accept_settings is false")
        }
        var progress = survey.progress(.complete, notes.isEmpty ? nil : notes.joined(separator: "; "))
        progress.bytes = survey.totalBytes
        return progress
    }
}
