import FleetModel
import Gossip
import Support

/// Decides how a node gets the parts of a revision that a survey has found missing, and what it gives up to make room.
struct DownloadPlan: Sendable {
    enum Decision {
        case perform(SitePlan.Step)
        /// This node has all parts, or is no replica and can get them from its neighbors.
        case stored
        case waiting(RolloutProgress)
        case lacksSpace(String)
    }

    private enum Stage {
        case start, space, fetch
        case gains(SitePlan.Space, options: [[Rollout]])
        case givingUp
    }

    private(set) var survey: SitePlan.Survey
    private let revision: Rollout
    /// The revision whose window applies; nil to download at any time.
    private let schedule: Rollout?
    /// The newest list, which tells which revisions are spare. Nil once nothing more may be given up.
    private var list: Rollout?
    private var stage = Stage.start

    /// - Parameters:
    ///   - schedule: the revision whose window applies; nil to download at any time.
    ///   - list: the newest signed revision; nil if nothing may be given up for this download.
    init(_ revision: Rollout, _ survey: SitePlan.Survey, inWindowOf schedule: Rollout?, list: Rollout?) {
        self.revision = revision
        self.survey = survey
        self.schedule = schedule
        self.list = list
    }

    /// - Parameter outcome: that of the step that the last call has returned. The caller handles failures.
    mutating func next(after outcome: SitePlan.Outcome, _ view: SiteView) -> Decision {
        switch (stage, outcome) {
        case (.start, _): return start(view)
        case (.space, .space(let space)): return review(space, view)
        case (.gains(let space, let options), .gains(let gains)): return choose(options, gains, space, view)
        case (.fetch, .survey(let after)):
            survey = after
            return after.isComplete ? .stored : waitForWindow
        default: return measureSpace()
        }
    }

    private mutating func start(_ view: SiteView) -> Decision {
        if survey.isComplete { return .stored }
        if view.isReplica(of: revision) { return measureSpace() }
        if survey.isAtNeighbors { return .stored }
        return .waiting(RolloutProgress(.waiting, "for the nodes of this site that store the content"))
    }

    private mutating func measureSpace() -> Decision {
        stage = .space
        return .perform(.measureSpace)
    }

    private mutating func review(_ space: SitePlan.Space, _ view: SiteView) -> Decision {
        let options = options(view)
        if options.isEmpty || space.fitsWithDeltas(survey.neededBytes) { return fetch(ifItFits: space, view) }
        stage = .gains(space, options: options)
        return .perform(.measureGains(options, for: revision))
    }

    /// What may be given up, in order: the rollouts that no longer target the site, and then the spare revisions.
    private func options(_ view: SiteView) -> [[Rollout]] {
        guard let list else { return [] }
        let untargeted = view.records.filter { !$1.isTargeted && $0 != revision.name }.sorted {
            $0.key < $1.key
        }
        let spare = view.records[revision.name]?.spareRevisions(in: list) ?? []
        return untargeted.map(\.value.revisions)
            + spare.filter { $0.content != revision.content }.map { [$0] }
    }

    /// Gives up as little as makes room for the content with the temporary files of its deltas, or else for the content
    /// alone. Nothing is given up in vain, or before the window opens.
    private mutating func choose(
        _ options: [[Rollout]], _ gains: [Int64], _ space: SitePlan.Space, _ view: SiteView
    ) -> Decision {
        let needed = survey.neededBytes
        let spaces = [space] + gains.map(space.adding)
        let count = spaces.firstIndex { $0.fitsWithDeltas(needed) } ?? spaces.firstIndex { $0.fits(needed) }
        guard let count else { return lacksSpace(spaces.last ?? space, view) }
        guard count > 0 else { return fetch(ifItFits: space, view) }
        guard view.isOpen(schedule?.delivery.hours) else { return waitForWindow }
        list = nil
        stage = .givingUp
        return .perform(.giveUp(options.prefix(count).flatMap(\.self)))
    }

    /// If just the content fits, the download continues, and reports the layers that cross whole.
    private mutating func fetch(ifItFits space: SitePlan.Space, _ view: SiteView) -> Decision {
        guard space.fits(survey.neededBytes) else { return lacksSpace(space, view) }
        guard view.isOpen(schedule?.delivery.hours) else { return waitForWindow }
        stage = .fetch
        return .perform(.fetch(revision, during: schedule?.delivery.hours))
    }

    private var waitForWindow: Decision { .waiting(survey.waiting(forWindowOf: schedule ?? revision)) }

    private func lacksSpace(_ space: SitePlan.Space, _ view: SiteView) -> Decision {
        let needed = (survey.neededBytes >> 20) + 1
        let shortage = "not enough space: needs \(needed) MiB, has \(max(0, space.forContent) >> 20) MiB"
        guard let protected = protectedRelease(view) else {
            return .lacksSpace("\(shortage); raise store.capacity or free disk space")
        }
        return .lacksSpace(
            "\(shortage) beside the active revision and revision \(protected.revision), the last good release; "
                + "raise store.capacity or free disk space, or run `edgenode rollout rollback \(revision.name) "
                + "--revision \(protected.revision)` at the head office, and then create this revision again")
    }

    /// The last good release, if it has to stay beside the active revision while a newer one is fetched.
    private func protectedRelease(_ view: SiteView) -> Rollout? {
        guard let list, let installed = view.records[revision.name], installed.active.id < revision.id,
            let target = installed.rollbackTarget(in: list), target.content != revision.content
        else { return nil }
        return installed.spareRevisions(in: list).contains(target) ? nil : target
    }
}
