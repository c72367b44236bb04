import FleetModel
import FleetPlan
import Gossip
import ServerTesting

struct Violation: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// The true time and history, against which the simulation checks the nodes.
struct SimulatedWorld {
    static let interval = Duration.seconds(6 * 3600)

    var random: SeededRandom
    var now: Int64 = 1_800_000_000
    var instant = ContinuousClock.now
    var hasFaults = true
    /// The builds that the head office's own tags point to.
    var pushed = Builds(app: 0)
    var releases: Set<Builds> = []
    var promoted: Set<Builds> = []

    mutating func below(_ limit: Int) -> Int { Int(random.next() % UInt64(limit)) }
    mutating func fault(oneIn count: Int) -> Bool { hasFaults && below(count) == 0 }
}

/// A head office and 50 sites, of which three are canaries. Each round is one report interval.
struct FleetSimulation {
    private static let name = "till"

    private var world: SimulatedWorld
    private var sites: [SimulatedSite]
    private var inventory = SiteDirectory()
    private var list: Rollout?
    private var record: PublishedRollout?
    private var backup: (list: Rollout?, record: PublishedRollout?)
    private var table = FleetTable()
    private var trials = CanaryTrials()
    private var isOfficeUp = true
    private var keys = 50
    /// How often each kind of event has occurred.
    private(set) var events: [String: Int] = [:]

    init(seed: UInt64) {
        world = SimulatedWorld(random: SeededRandom(seed: seed))
        sites = (0..<50).map { number in
            let site = SiteIdentity(name: "shop-\(number)", labels: number < 3 ? ["ring=first"] : [])
            return SimulatedSite(
                view: SiteView(node: nodeID(number), name: site.name, site: site),
                zoneOffset: Int64(number % 24) * 3600)
        }
        enroll()
    }

    /// Runs three days with faults, and then waits for all sites to converge.
    mutating func run() throws {
        for _ in 0..<12 {
            try operate()
            for index in sites.indices { disturb(index) }
            _ = try round()
        }
        world.hasFaults = false
        isOfficeUp = true
        for _ in 0..<24 {
            for index in sites.indices { try repair(index) }
            let complete = try round()
            guard let list else { return }
            if complete == sites.count, list.promoted { return }
            // The operator follows the advice of the messages.
            if plan.lostList != nil || record?.draft.canarySeconds == RolloutDraft.manualPromotion {
                commit(try plan.promote(id: nil, author: nil))
            }
        }
        throw Violation("the sites do not converge")
    }

    private mutating func enroll() {
        inventory = SiteDirectory(
            sites.map { site in
                var record = SiteRecord(id: site.view.name, name: site.view.name)
                record.labels = site.view.site.labels
                record.nodes = [SiteRecord.Node(key: site.key, name: site.view.name, enrolled: 0)]
                return record
            })
    }

    // MARK: the head office

    private var plan: HeadOfficePlan {
        let reported = table.rows.values.compactMap { $0.signed.report.rollouts[Self.name] }
        return HeadOfficePlan(
            Self.name, last: list, isOwn: true, record: record, reported: reported, now: world.now)
    }

    private mutating func commit(_ change: HeadOfficePlan.Change?) {
        guard let change else { return }
        record = change.record
        guard let next = change.list else { return }
        list = next
        world.releases.insert(Builds(next.content))
        if next.promoted { world.promoted.insert(Builds(next.content)) }
    }

    private mutating func operate() throws {
        isOfficeUp = !world.fault(oneIn: 10)
        switch list == nil ? 0 : world.below(16) {
        case 0..<5:
            world.pushed.app += 2
            if world.below(2) == 0 { world.pushed.database += 2 }
            var next = draft(
                canaries: world.below(2) == 0 ? "ring=first" : nil,
                window: world.below(2) == 0 ? "22:00-10:00" : nil)
            next.canarySeconds = world.below(2) * 3600
            commit(try plan.create(next, resolvedTo: world.pushed.content, author: nil))
        case 5:
            guard let change = try? plan.rollBack(to: nil, author: nil) else { break }
            events["rollback", default: 0] += 1
            commit(change)
        case 6: commit(try plan.promote(id: nil, author: nil))
        case 7: trials = CanaryTrials()
        case 8, 9: backup = (list, record)
        case 10 where backup.list != nil:
            (list, record) = backup
            table = FleetTable()
            trials = CanaryTrials()
        default: break
        }
    }

    // MARK: the sites

    private mutating func disturb(_ index: Int) {
        switch world.below(100) {
        case 0..<20: sites[index].isLinkUp = true
        case 20..<26: sites[index].isLinkUp = false
        case 26..<30: sites[index].memory = SimulatedSite.Memory()
        case 30..<34: sites[index].capacity = 2 + world.below(4)
        case 34..<37: sites[index].clockError = Int64(world.below(200_000) - 100_000) * 3601
        case 37:
            table.remove(sites[index].view.node)
            keys += 1
            sites[index] = SimulatedSite(view: sites[index].view, zoneOffset: sites[index].zoneOffset)
            sites[index].view.node = nodeID(keys)
            enroll()
        case 38, 39: try? rollBackLocally(index, to: nil)
        default: break
        }
    }

    private mutating func repair(_ index: Int) throws {
        sites[index].isLinkUp = true
        sites[index].capacity = 64
        guard let list = sites[index].disk.list, sites[index].disk.installed?.rejected == list.content else {
            return
        }
        try rollBackLocally(index, to: list.revision)
    }

    private mutating func rollBackLocally(_ index: Int, to revision: Int?) throws {
        guard let list = sites[index].disk.list else { return }
        try sites[index].disk.installed?.rollBack(from: list, to: revision)
        sites[index].memory.progress = SiteProgress()
        sites[index].hasUnreportedRollback = true
        sites[index].restartWorker()
    }

    private mutating func exchangeReport(_ index: Int) {
        let isReachable = isOfficeUp && sites[index].isLinkUp
        _ = sites[index].memory.windows.synchronize(with: isReachable ? world.now : nil, at: world.instant)
        guard isReachable else { return }
        let signed = sites[index].report(sequence: UInt64(world.now))
        _ = table.record(signed, isEnrolled: true, now: world.now * 1000)
        sites[index].memory.knowsTime = true
        sites[index].hasUnreportedRollback = false
        if let lost = sites[index].disk.list, lost.serial > list?.serial ?? 0 {
            events["recovery", default: 0] += 1
            commit(plan.recover(lost))
        }
        let offers = SyncReply(to: signed.report, sequence: 0, rollouts: [list].compactMap(\.self)).offers
        if sites[index].disk.isInitial == nil { sites[index].disk.isInitial = !offers.isEmpty }
        guard !offers.isEmpty else { return }
        sites[index].disk.list = list
        sites[index].restartWorker()
    }

    /// Returns the number of sites that the head office shows as complete.
    private mutating func round() throws -> Int {
        world.now += SimulatedWorld.interval.components.seconds
        world.instant += SimulatedWorld.interval
        for index in sites.indices {
            exchangeReport(index)
            // A busy machine reports again before it has started on a new list.
            if !world.fault(oneIn: 8) { try sites[index].work(&world) }
        }
        guard let list else { return 0 }
        let status = table.status(of: [list], expecting: [], inventory: inventory, now: world.now * 1000)
        let builds = Builds(list.content)
        func serves(_ site: SimulatedSite) -> Bool {
            site.hasUnreportedRollback || site.disk.tags == builds && builds.mask & ~site.disk.layers == 0
                // A restored head office cannot know what a site has been given since.
                || site.disk.list?.serial ?? 0 > list.serial
        }
        for site in status.sites {
            guard let progress = site.rollouts[Self.name] else {
                throw Violation("\(site.name) is not counted")
            }
            events[progress.state.rawValue, default: 0] += 1
            guard progress.state == .complete, let index = Int(site.name.dropFirst(5)), !serves(sites[index])
            else { continue }
            throw Violation("\(site.name) is shown as complete, but does not serve the revision")
        }
        if !list.promoted, let seconds = record?.draft.canarySeconds,
            trials.observe(list, in: status, for: seconds, at: world.instant)
        {
            guard sites[..<3].allSatisfy(serves) else {
                throw Violation("a canary has not had the candidate")
            }
            events["promotion", default: 0] += 1
            commit(try plan.promote(id: list.id, author: nil))
        }
        return status.rollouts.first?.complete ?? 0
    }
}
