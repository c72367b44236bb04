import FleetPlan
import Gossip
import NodeTrust

@testable import FleetModel

/// Performs the changes of `HeadOfficePlan`, stocks their content, and answers reports.
final class SimulatedHeadOffice {
    /// What a backup contains.
    struct Disk {
        var lists: [String: Rollout] = [:]
        var records: [String: PublishedRollout] = [:]
    }

    let world: SimulatedWorld
    let registry: SimulatedRegistry
    let history: ReleaseHistory
    var isUp = true
    private(set) var disk = Disk()
    var stock: SimulatedStock
    private(set) var regionalParents = RegionalParents()
    private var profiles: [String: SimulatedProfile] = [:]
    /// The observations that came with the reports in the table.
    private(set) var observations: [NodeID: NodeObservation] = [:]
    /// False once a restore has made the records differ from the history.
    private(set) var hasAllRecords = true
    private var inventory = SiteDirectory()
    private var table = FleetTable()
    private(set) var ledger = ReleaseLedger()
    private var trials = CanaryTrials()

    init(_ world: SimulatedWorld, registry: SimulatedRegistry, history: ReleaseHistory) {
        self.world = world
        self.registry = registry
        self.history = history
        stock = SimulatedStock(world: world, registry: registry)
    }

    /// The lists of the rollouts that exist, by name.
    var lists: [Rollout] { disk.lists.values.filter { !$0.removed }.sorted { $0.name < $1.name } }

    var status: FleetStatus {
        table.status(of: lists, expecting: [], inventory: inventory, now: world.now * 1000)
    }

    // MARK: commands

    func plan(for name: String) -> HeadOfficePlan {
        let reported = table.rows.values.compactMap { $0.signed.report.rollouts[name] }
        return HeadOfficePlan(
            name, last: disk.lists[name], isOwn: true, record: disk.records[name], reported: reported,
            others: disk.lists.values.filter { $0.name != name }, now: world.now)
    }

    func create(_ name: String, _ draft: RolloutDraft, _ content: Rollout.Content) {
        guard let change = try? plan(for: name).create(draft, resolvedTo: content, author: nil) else {
            return
        }
        commit(change, to: name) { $0.create($1, at: world.now) }
    }

    func rollBack(_ name: String) {
        let change = try? plan(for: name).rollBack(to: nil, author: nil)
        checkRollback(of: name, to: change?.list)
        guard let change, change.list != nil else { return }
        world.note(.rollback, name)
        commit(change, to: name) { $0.rollBack(with: $1, at: world.now) }
    }

    func promote(_ name: String) {
        guard let change = try? plan(for: name).promote(id: nil, author: nil) else { return }
        world.note(.promotion, name)
        commit(change, to: name) { lineage, _ in lineage.promote() }
    }

    func retry(_ name: String) {
        guard let change = try? plan(for: name).retry() else { return }
        world.note(.retry, name)
        history.retries[name, default: 0] += 1
        commit(change, to: name) { _, _ in }
    }

    func remove(_ name: String) {
        guard let change = try? plan(for: name).remove() else { return }
        world.note(.removal, name)
        commit(change, to: name) { lineage, _ in lineage = Lineage() }
    }

    /// - Parameter record: tells the lineage what the operator has done.
    private func commit(
        _ change: HeadOfficePlan.Change, to name: String, record: (inout Lineage, Rollout) -> Void
    ) {
        disk.records[name] = change.record
        guard let list = change.list else { return }
        var lineage = history[disk.lists[name]]
        record(&lineage, list)
        history[list] = lineage
        disk.lists[name] = list
        world.log("signed \(list.summary)")
    }

    func enroll(_ sites: [SimulatedSite]) {
        let records = sites.map { site in
            var record = SiteRecord(id: site.name, name: site.name)
            record.labels = site.profile.site.labels
            record.nodes = site.nodes.map { SiteRecord.Node(key: $0.key, name: $0.name, enrolled: 0) }
            return record
        }
        inventory = SiteDirectory(records)
        for site in sites { profiles[site.name] = site.profile }
        for node in table.rows.keys where inventory.site(ofNode: "\(node)") == nil { table.remove(node) }
    }

    // MARK: faults

    func restart() {
        trials = CanaryTrials()
        regionalParents = RegionalParents()
        stock.plans = [:]
    }

    func restore(_ backup: Disk) {
        disk = backup
        table = FleetTable()
        ledger = ReleaseLedger()
        observations = [:]
        hasAllRecords = false
        restart()
    }

    // MARK: work in the background

    func fetchContent() {
        stock.work(on: disk, platforms: FleetPlatforms(table.platforms(expecting: [], inventory: inventory)))
    }

    /// Returns the candidates that have passed their canaries.
    func observeCanaries(in status: FleetStatus) -> [Rollout] {
        lists.filter { list in
            guard !list.promoted, let seconds = disk.records[list.name]?.draft.canarySeconds else {
                return false
            }
            return trials.observe(list, in: status, for: seconds, at: world.instant)
        }
    }

    // MARK: sites

    func available(for platform: String) -> BuildSet {
        isUp ? stock[platform] + registry.available : BuildSet()
    }

    /// - Parameter parent: the regional parent that has delivered the report.
    func answer(_ report: SimulatedReport, through parent: String?) -> SimulatedReply {
        let node = report.signed.node
        let key = "\(node)"
        var enrolled = report.signed.report
        let profile = profiles[enrolled.site.name]
        enrolled.site = profile?.site ?? enrolled.site
        var missed: [String: ReleaseRecord] = [:]
        if inventory.site(ofNode: key) != nil,
            table.record(report.signed, isEnrolled: true, now: world.now * 1000) == .recorded
        {
            if let list = report.clientNodes { table.clientLists.add([list.index] + list.pages, of: node) }
            observations[node] = report.observation
            regionalParents.record(enrolled.sequence, of: key, through: parent, latest: enrolled.sequence)
            if world.bug != .headOfficeKeepsNoRecords {
                ledger.add(enrolled, ofSite: enrolled.site.name, lists: lists) { [disk] in
                    disk.records[$1.name]?.canRestore($0, beside: $1) == true
                }
            }
            missed = ledger.news(for: enrolled, ofSite: enrolled.site.name)
        }
        var reply = SimulatedReply(to: enrolled, lists: disk.lists, profile: profile)
        reply.records = missed
        return reply
    }

    /// Takes the lists that a site returns because the head office has lost them.
    func recover(_ lists: [String: Rollout]) {
        for lost in lists.values.sorted(by: { $0.name < $1.name })
        where lost.serial > disk.lists[lost.name]?.serial ?? 0 {
            guard let change = plan(for: lost.name).recover(lost) else { continue }
            world.note(.listRecovered, lost.summary)
            commit(change, to: lost.name) { lineage, list in
                lineage = history[lost]
                if list.id != lost.id { lineage.create(list, at: world.now) }
            }
        }
    }
}

extension Rollout {
    /// One line for the trace.
    var summary: String {
        guard !removed else { return "the removal of \(name)" }
        var words = ["\(name) \(revision)", "id \(id % 10_000_000)", "\(content.builds)"]
        words += delivery.targets.map { "to \($0.rawValue)" }
        words += [
            promoted ? nil : "candidate", restores.map { "restores \($0)" }, delivery.window,
            delivery.replicas.map { "\($0) replicas" }, content.settings.map { "allows up to #\($0)" },
        ].compactMap(\.self)
        return words.joined(separator: ", ")
    }
}
