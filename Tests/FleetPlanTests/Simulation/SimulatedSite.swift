import Bandwidth
import FleetPlan
import Gossip

@testable import FleetModel

/// The machine of a site. It performs the steps of `SitePlan` on a model of the store, whose unit of space is one build.
struct SimulatedSite {
    /// What survives a restart.
    struct Disk {
        var list: Rollout?
        var installed: InstalledRollout?
        /// Nil before the first report.
        var isInitial: Bool?
        var manifests: UInt64 = 0
        var layers: UInt64 = 0
        var held: UInt64 = 0
        var holdsTags = false
        var tags: Builds?

        /// A held tag protects the image that it points to.
        var protected: UInt64 { held | (holdsTags ? tags?.mask ?? 0 : 0) }
    }

    /// What a restart loses.
    struct Memory {
        var progress = SiteProgress()
        var windows = WindowTime()
        var knowsTime = false
        var attempt: SitePlan?
        var outcome = SitePlan.Outcome.done
        var surveyed = Builds(app: 0)
        /// Nil if no further attempt is needed.
        var due: Int64? = 0
    }

    var view: SiteView
    var disk = Disk()
    var memory = Memory()
    var capacity = 64
    var isLinkUp = true
    var clockError: Int64 = 0
    let zoneOffset: Int64
    /// Whether an operator has changed the tags here since the last report that arrived.
    var hasUnreportedRollback = false

    var key: String { "\(view.node)" }

    func weekTime(at time: Int64) -> WeekTime {
        let minutes = Int((time + zoneOffset) / 60)
        return WeekTime(day: (minutes / 1440 + 3) % 7, minute: minutes % 1440)
    }

    mutating func readClock(_ world: SimulatedWorld) {
        view.time = memory.windows.time(system: world.now + clockError, at: world.instant).map(weekTime)
    }

    /// Cancels the current attempt, as a new list or a command does.
    mutating func restartWorker() {
        memory.attempt = nil
        memory.due = 0
    }

    func report(sequence: UInt64) -> SignedReport {
        var report = NodeReport(name: view.name, site: view.site, interval: SimulatedWorld.interval)
        report.sequence = sequence
        report.rollouts = memory.progress.report(on: disk.list.map { [($0, false)] } ?? [], rejections: [:])
        return SignedReport(report: report, node: view.node, bytes: [])
    }

    /// Continues the current attempt, or starts one if it is due.
    mutating func work(_ world: inout SimulatedWorld) throws(Violation) {
        guard let list = disk.list else { return }
        readClock(world)
        if memory.attempt == nil {
            guard let due = memory.due, due <= world.now else { return }
            memory.attempt = SitePlan(
                list, installed: disk.installed, isInitial: disk.isInitial == true, view)
            memory.outcome = .done
        }
        guard var plan = memory.attempt.take() else { return }
        for _ in 0..<100 {
            if world.fault(oneIn: 150) {
                memory = Memory()
                return
            }
            let step = plan.next(after: memory.outcome, view)
            if case .finish(let result) = step {
                let pause = memory.progress.finish(result, of: list, interval: SimulatedWorld.interval)
                memory.due = pause.map { world.now + $0.components.seconds }
                return
            }
            memory.outcome = try perform(step, of: list, &world)
            try runOtherPulls(&world)
            // Downloads can take hours.
            if case .fetch = step, world.fault(oneIn: 4) {
                memory.attempt = plan
                return
            }
        }
        throw Violation("an attempt does not end")
    }

    /// The store is always full, so other pulls evict all that is not held. They also revalidate tags that are not held.
    private mutating func runOtherPulls(_ world: inout SimulatedWorld) throws(Violation) {
        disk.manifests &= disk.protected
        disk.layers &= disk.protected
        if !disk.holdsTags, isLinkUp { disk.tags?.app = world.pushed.app }
        // Before its first activation, a machine is a cache of its parent for all but the tags that it holds.
        if !disk.holdsTags, disk.installed == nil { disk.tags = nil }
        guard disk.installed != nil || disk.tags != nil else { return }
        guard let tags = disk.tags, world.releases.contains(tags) else {
            throw Violation("\(view.name) serves a mix of revisions")
        }
        guard let active = disk.installed?.active else { return }
        guard tags.mask & ~disk.layers == 0, Builds(active.content).mask & ~disk.held == 0 else {
            throw Violation("\(view.name) lacks a part of the revision that it serves, or does not hold it")
        }
    }

    private var survey: SitePlan.Survey {
        var survey = SitePlan.Survey()
        survey.totalBytes = 2
        survey.missingBytes = Int64((memory.surveyed.mask & ~disk.layers).nonzeroBitCount)
        survey.neededBytes = survey.missingBytes
        survey.isComplete = survey.missingBytes == 0
        return survey
    }

    private mutating func perform(_ step: SitePlan.Step, of list: Rollout, _ world: inout SimulatedWorld)
        throws(Violation) -> SitePlan.Outcome
    {
        switch step {
        case .check: if world.fault(oneIn: 100) { return .failed("the check failed") }
        case .hold(let installed, let pending):
            if world.fault(oneIn: 100) { return .failed("the disk is full") }
            disk.held = installed.reduce(pending.map { Builds($0).mask } ?? 0) { $0 | Builds($1).mask }
            disk.holdsTags = !installed.isEmpty
        case .survey(let revision):
            memory.surveyed = Builds(revision.content)
            guard isLinkUp || memory.surveyed.mask & ~disk.manifests == 0 else {
                return .failed("unreachable")
            }
            disk.manifests |= memory.surveyed.mask
            return .survey(survey)
        case .measureSpace:
            let free = Int64(capacity - disk.layers.nonzeroBitCount)
            return .space(SitePlan.Space(forContent: free, besideDeltas: free - 1))
        case .fetch(let revision, let window):
            let builds = Builds(revision.content)
            guard isLinkUp else { return .failed("unreachable") }
            guard (disk.layers | builds.mask).nonzeroBitCount <= capacity else {
                throw Violation("\(view.name) fetches what does not fit")
            }
            memory.progress.record(survey.progress(.fetching), of: list)
            disk.layers |= 1 << builds.app
            if world.fault(oneIn: 8) { return window == nil ? .failed("the link broke") : .survey(survey) }
            disk.layers |= builds.mask
            return .survey(survey)
        case .switchTags(let content): return try switchTags(to: Builds(content), of: list, world)
        case .save(let installed):
            if installed != disk.installed, world.fault(oneIn: 30) { return .failed("the disk is full") }
            disk.installed = installed
        case .endFirstInstall: disk.isInitial = false
        case .report(let progress): memory.progress.record(progress, of: list)
        case .countTransfer, .fetchAttachments, .fetchForeignLayers, .finish: break
        }
        return .done
    }

    private mutating func switchTags(to builds: Builds, of list: Rollout, _ world: SimulatedWorld)
        throws(Violation) -> SitePlan.Outcome
    {
        guard builds.mask & ~disk.manifests == 0 else { return .failed("a manifest is no longer stored") }
        guard world.promoted.contains(builds) || view.site.labels.contains("ring=first") else {
            throw Violation("\(view.name) serves a candidate, but is no canary")
        }
        if let active = disk.installed?.active, Builds(active.content) != builds, memory.knowsTime,
            let revision = [list, list.releasedRevision].compactMap(\.self).first(where: {
                Builds($0.content) == builds
            }),
            revision.delivery.hours?.contains(weekTime(at: world.now)) == false
        {
            throw Violation("\(view.name) switches its tags outside the window")
        }
        disk.tags = builds
        return .done
    }
}
