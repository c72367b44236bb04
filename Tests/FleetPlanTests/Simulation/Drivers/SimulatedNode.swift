import Bandwidth
import FleetModel
import FleetPlan
import Gossip

/// One of a site's nodes. It is a value, so that an invariant can try a command on a copy.
struct SimulatedNode {
    /// What survives a restart, besides the store.
    struct Disk {
        var profile: SimulatedProfile
        var lists: [String: Rollout] = [:]
        var installed: [String: InstalledRollout] = [:]
        /// The rollouts that are older than this machine. Nil before the first offer.
        var initial: Set<String>?
    }

    /// What a restart loses.
    struct Memory {
        var progress = SiteProgress()
        var windows = WindowTime()
        var knowsTime = false
        var isConnected: Bool?
        var workers: [SimulatedWorker] = []
        /// The result of each rollout's last attempt.
        var outcomes: [String: RolloutProgress] = [:]
        /// The number of each active revision whose tags a pass has switched.
        var settled: [String: Int] = [:]
        /// The content that each rollout holds for a download.
        var pending: [String: Rollout.Content] = [:]
        var clientNodes: [NodeID: ClientNodeState] = [:]
        /// By rollout: the revision that a neighbor serves, and that this node has missed.
        var leading: [String: Rollout] = [:]
        /// The revisions that have really been active on the neighbors that the node has met, or that the head office has
        /// named as the site's.
        var seenAtNeighbors: [String: Set<UInt64>] = [:]
        /// The site's records in the head office's last reply.
        var keptRecords: [String: ReleaseRecord] = [:]
        /// The rollouts whose workers wait for the merge of the other records.
        var unmerged: Set<String> = []
        /// The rollbacks that the head office had when it last answered this node, by their rejected content.
        var toldRollbacks: [String: Rollout.Content] = [:]
        var runsOfNeighbors: [NodeID: [String: RunResults]] = [:]
    }

    /// What the node can reach.
    struct Network {
        var neighbors: [NodeID] = []
        var atNeighbors = BuildSet()
        var manifestsAtNeighbors = BuildSet()
        var upstream = BuildSet()
        /// Nil unless the head office answers the node's own requests.
        var headOffice: SimulatedHeadOffice?
    }

    let id: NodeID
    let key: String
    let name: String
    let context: SimulatedContext
    var disk: Disk
    var store = SimulatedStore()
    var memory = Memory()
    var runners: [String: SimulatedRunner]
    /// The `RunTarget` of each rollout with a runner, which is costly to make.
    var runTargets: [String: RunTarget] = [:]
    var network = Network()
    var history = NodeHistory()
    var isOn = true
    var hasWAN = true
    var clockError: Int64 = 0
    /// Whether a mistake in the access rules keeps the clients from pulling.
    var deniesClients = false
    var reportCount: UInt64 = 0

    init(number: Int, name: String, profile: SimulatedProfile, runners: [String], _ context: SimulatedContext)
    {
        id = nodeID(number)
        key = "\(id)"
        self.name = name
        self.context = context
        self.runners = Dictionary(uniqueKeysWithValues: runners.map { ($0, SimulatedRunner()) })
        disk = Disk(profile: profile)
    }

    var world: SimulatedWorld { context.world }
    var site: SiteIdentity { disk.profile.site }

    /// The head office's time if the node knows it, and otherwise that of its own clock.
    var time: Int64? { memory.windows.time(system: world.now + clockError, at: world.instant) }
    var weekTime: WeekTime? { time.map(context.zone.weekTime) }

    var view: SiteView {
        var view = SiteView(node: id, name: name, site: site)
        view.neighbors = network.neighbors
        view.time = weekTime
        view.records = disk.installed
        return view
    }

    /// The disk has a reserve for state files, but any write can fail.
    func canWrite() -> Bool { !world.fault(oneIn: 50) }

    mutating func synchronizeClock(hasReply: Bool) {
        _ = memory.windows.synchronize(with: hasReply ? world.now : nil, at: world.instant)
        if hasReply { memory.knowsTime = true }
    }

    /// Restarts the node, which then points its tags at the saved records.
    mutating func cutPower() {
        world.note(.powerCut, name)
        memory = Memory()
        runners = runners.mapValues { $0.afterPowerCut() }
        store.loseUnsavedChanges()
        for (name, record) in disk.installed.sorted(by: { $0.key < $1.key }) {
            _ = switchTags(of: record.contents, for: name)
            // The first attempt sets the holds that a full disk has lost. No pull arrives before that.
            if store.isDiskFull { store.holds[name, default: SimulatedStore.Hold()].add(record.contents) }
        }
        checkAfterStep()
        for name in disk.lists.keys.sorted() {
            restart(.install, of: name)
            restartKeeper(of: name)
        }
    }

    // MARK: changes of the state files

    mutating func apply(_ profile: SimulatedProfile) {
        let hasNewLabels = profile.site != site
        disk.profile = profile
        guard hasNewLabels else { return }
        world.note(.newLabels, "\(name): \(site.labels)")
        history.noteTargets(of: disk.lists.values, at: site)
        for name in disk.lists.keys.sorted() {
            updateRunTarget(of: name)
            restart(.install, of: name)
        }
    }

    mutating func accept(_ lists: [Rollout]) {
        if disk.initial == nil { disk.initial = Set(lists.map(\.name)) }
        for list in lists where list.serial > disk.lists[list.name]?.serial ?? 0 && canWrite() {
            world.note(.listReceived, "\(name): \(list.summary)")
            disk.lists[list.name] = list
            history.noteTargets(of: [list], at: site)
            updateRunTarget(of: list.name)
            restart(.install, of: list.name)
        }
    }

    mutating func save(_ record: InstalledRollout?, for name: String, _ cause: NodeHistory.Cause) {
        let before = disk.installed[name]
        disk.installed[name] = record
        updateRunTarget(of: name)
        observeSave(of: name, cause)
        let isSameActivation =
            record?.active.id == before?.active.id && record?.tagPrecedence == before?.tagPrecedence
            && record?.isTargeted == before?.isTargeted
        guard !isSameActivation else { return }
        wakeWorkers()
        restartKeeper(of: name)
    }

    /// Updates the history after a record has been saved.
    private mutating func observeSave(of name: String, _ cause: NodeHistory.Cause) {
        guard let record = disk.installed[name] else {
            checkRelease(of: name)
            context.site.doubtRollback(of: name)
            return history.release(name)
        }
        let active = record.active
        if record.isTargeted, record.settings != active.content.settings {
            world.note(.earlySettings, self.name)
        }
        guard active.id != history.active[name]?.revision.id else { return }
        world.note(.activation, "\(self.name): \(active.summary), by \(cause)")
        if cause == .headOffice {
            checkSwitch(to: active)
            checkRollbackLasts(activating: active)
        }
        // A neighbor may have chosen the revision, or it may only ask for more replicas.
        if cause != .headOffice || active.content == history.active[name]?.content {
            history.excused += active.content.builds - store.layers
        }
        history.activate(active, cause)
        context.site.noteActivation(of: active)
    }
}
