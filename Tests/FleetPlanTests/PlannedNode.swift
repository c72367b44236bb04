import Bandwidth
import FleetModel

@testable import FleetPlan

/// Performs the steps of a site's plans with prepared outcomes, and records them.
struct PlannedNode {
    var view = SiteView(node: nodeID(1), name: "till-1", site: SiteIdentity(name: "shop-1"))
    var isInitial = false
    /// The result of each survey. By default, 10 MiB are missing.
    var survey = SitePlan.Survey()
    var space = space(99, 99)
    /// The MiB that giving up a revision frees.
    var revisionSize: Int64 = 10
    var denied: SitePlan.Check?
    /// Is called after each download.
    var duringFetch: (inout SiteView) -> Void = { _ in }
    /// Those of the last plan.
    private(set) var steps: [SitePlan.Step] = []
    /// The newest list of each rollout.
    var lists: [String: Rollout] = [:]
    private var clock: Int64 = 0

    init() {
        view.time = WeekTime(day: 0, minute: 12 * 60)
        survey.isComplete = false
        survey.neededBytes = 10 << 20
    }

    static func space(_ forContent: Int64, _ besideDeltas: Int64) -> SitePlan.Space {
        SitePlan.Space(forContent: forContent << 20, besideDeltas: besideDeltas << 20)
    }

    var installed: InstalledRollout? {
        get { view.records["till"] }
        set { view.records["till"] = newValue }
    }

    /// The numbers of the revisions of `till` that the node holds.
    var held: [Int] { installed?.revisions.map(\.revision) ?? [] }

    var hasFetched: Bool { steps.contains { if case .fetch = $0 { true } else { false } } }

    /// Signs the next revision, by default with a new build.
    @discardableResult
    mutating func sign(
        _ draft: RolloutDraft = draft(), of name: String = "till", content: Rollout.Content? = nil,
        settings: String? = nil, restoring restored: Rollout? = nil
    ) -> Rollout {
        let last = lists[name]
        clock += 1
        var content = restored?.content ?? content ?? Builds(app: 2 * Int(clock)).content
        content.settings = settings
        var next = Rollout(name, after: last, content, draft.delivery, now: clock)
        next.restores = restored?.revision
        next.withdrawn = last?.withdrawn
        if let last, !last.promoted || restored != nil {
            next.withdrawn = (last.withdrawn ?? []) + [last.revision]
        }
        if !next.promoted { next.released = last?.releasedRevision.map(Rollout.Release.init) }
        lists[name] = next
        return next
    }

    /// Signs the next revision, and runs an attempt for it.
    @discardableResult
    mutating func release(_ draft: RolloutDraft = draft(), of name: String = "till") -> Rollout {
        let revision = sign(draft, of: name)
        install(revision)
        return revision
    }

    @discardableResult
    mutating func install(_ list: Rollout) -> RolloutProgress {
        run(SitePlan(list, isInitial: isInitial, view), of: list.name)
    }

    @discardableResult
    mutating func keep(_ active: Rollout) -> RolloutProgress {
        run(UpkeepPlan(active: active, list: lists[active.name]), of: active.name)
    }

    /// Does what `rollout rollback` does at the site.
    mutating func rollBack(_ name: String = "till", to number: Int? = nil) throws {
        guard let list = lists[name] else { return }
        let runs = view.runs
        clock += 1
        view.records[name]?.noteRuns(runs)
        try view.records[name]?.rollBackSite(from: list, to: number, at: clock, neighbors: [])
    }

    mutating func run(_ plan: some RolloutPlan, of name: String) -> RolloutProgress {
        var plan = plan
        var outcome = SitePlan.Outcome.done
        steps = []
        while true {
            let step = plan.next(after: outcome, view)
            steps.append(step)
            if case .finish(let result) = step { return result }
            outcome = perform(step, of: name)
        }
    }

    private mutating func perform(_ step: SitePlan.Step, of name: String) -> SitePlan.Outcome {
        switch step {
        case .save(let record): view.records[name] = record
        case .survey: return .survey(survey)
        case .fetch:
            duringFetch(&view)
            return .survey(SitePlan.Survey())
        case .measureSpace: return .space(space)
        case .measureGains(let groups, _):
            return .gains(groups.indices.map { Int64(groups[...$0].joined().count) * (revisionSize << 20) })
        case .giveUp(let revisions):
            view.records = view.records.compactMapValues { $0.releasing(revisions) }
            space = space.adding(Int64(revisions.count) * (revisionSize << 20))
        case .switchTags(_, let incoming):
            return .tags(SharedTags(view.records, activating: incoming).standing(of: name))
        case .check(let check, _) where check == denied: return .denied("denied")
        default: break
        }
        return .done
    }
}
