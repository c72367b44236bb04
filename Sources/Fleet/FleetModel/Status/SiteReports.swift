import Gossip
import Problems

/// Derives the status of one site from its inventory record and the reports of its nodes.
struct SiteReports {
    private struct Source {
        let last: ReceivedReport
        let node: FleetStatus.Node
        /// Whether several machines report for this site with the node's key.
        let isAmbiguous: Bool

        var report: NodeReport { last.report }
    }

    private let name: String
    private let record: SiteRecord?
    private let inventory: SiteDirectory
    private let now: Int64
    /// By key.
    private var sources: [String: Source] = [:]
    /// The nodes that are expected to report, but never have.
    private var silent: [FleetStatus.Node] = []

    init(_ name: String, inventory: SiteDirectory, now: Int64) {
        (self.name, record, self.inventory, self.now) = (name, inventory.sites[name], inventory, now)
    }

    /// Has no effect on a node that was added before.
    mutating func expect(key: String, name: String) {
        guard sources[key] == nil else { return }
        var node = FleetStatus.Node(key: key, name: name, state: .unknown, address: enrolledAddress(of: key))
        if inventory.suspendedKeys.contains(key) {
            node.state = .problem
            node.setObserved([Problem(.nodeSuspended, subject: name)])
        }
        silent.append(node)
    }

    private func enrolledAddress(of key: String) -> String? { record?.nodes.first { $0.key == key }?.address }

    mutating func add(_ row: FleetRow, key: String) {
        let reports = row.reports.filter { record != nil || $0.report.site.name == name }
        guard let last = reports.last else { return }
        let report = last.report
        var node = FleetStatus.Node(
            key: key, name: report.name, state: .ok, lastSeenSeconds: Int(max(0, now - last.seen) / 1000),
            health: report.health)
        node.health?.failedPulls = report.health.failedPulls?.map(\.withoutAdvice)
        node.clockSkewSeconds = report.origin.map { Int($0.time - last.received / 1000) }
        node.timeZone = report.origin?.timeZone
        node.address = report.origin?.address ?? enrolledAddress(of: key)
        node.cloned = row.isCloned ? true : report.origin == nil ? nil : false
        let observations = NodeObservations(
            node: node, report: report, site: name, record: record, latestSite: row.signed.report.site.name)
        node.setObserved(observations.problems)
        node.health = node.health?.worded(for: observations.joinedNode)
        let problems = (node.observedProblems ?? []) + (node.health?.activeProblems ?? [])
        if !problems.errors.isEmpty { node.state = .problem }
        if last.isOffline(now: now) { node.state = .offline }
        sources[key] = Source(
            last: last, node: node, isAmbiguous: reports.dropLast().contains(where: \.isClone))
    }

    func status(of rollouts: [Rollout]) -> FleetStatus.Site {
        let sources = self.sources.values.sorted { $0.node.key < $1.node.key }
        let online = sources.filter { $0.node.state != .offline }
        // A node that is offline while others are not cannot hold up the site.
        let counted = online.isEmpty ? sources : online
        // Outside the inventory, any key can claim the site. Only one that reported alongside a node may stand in for it.
        let onlineSince = online.map(\.last.since).min() ?? .min
        let superseded = sources.filter {
            record == nil && $0.node.state == .offline && onlineSince > $0.last.seen
        }
        let nodes = sources.map(\.node) + silent
        var site = FleetStatus.Site(
            name: name,
            labels: Set(record?.labels ?? (counted + superseded).flatMap(\.report.site.labels)).sorted(),
            state: .ok, lastSeenSeconds: nodes.compactMap(\.lastSeenSeconds).min(),
            nodes: nodes.sorted { ($0.name, $0.key) < ($1.name, $1.key) }, rollouts: [:])
        site.enrolled = inventory.exists && inventory.failure == nil ? record != nil : nil
        site.timeZone = record?.timeZone ?? counted.compactMap(\.node.timeZone).first
        for rollout in rollouts {
            var all = counted.filter { rollout.targets(record?.identity ?? $0.report.site) }.map {
                progress(of: $0, with: rollout)
            }
            let clients = all.map { (revision: $0.activeRevision, count: $0.clients) }
            let (wan, plain) = (all.compactMap(\.wanBytes), all.compactMap(\.plainBytes))
            if let absence, rollout.targets(record?.identity ?? SiteIdentity(name: name)) {
                all.append(RolloutProgress(.pending, absence))
            }
            if !rollout.promoted, rollout.isCanary(SiteIdentity(name: name, labels: site.labels)),
                let obstacle = canaryObstacle(rollout, superseded: superseded.first?.node)
            {
                all.append(RolloutProgress(.pending, obstacle))
            }
            let targeted = sources.filter { rollout.targets(record?.identity ?? $0.report.site) }
            let runners = targeted.map { (node: $0.node, progress: progress(of: $0, with: rollout)) }
                .filter { $0.progress.run != nil }
            if !online.isEmpty {
                let isTrial =
                    !rollout.promoted && rollout.isCanary(SiteIdentity(name: name, labels: site.labels))
                all += runners.compactMap {
                    Self.obstacle(fromRunner: $0.node, $0.progress, isTrial: isTrial)
                }
            }
            var worst = all.min { ($0.state.rank, $0.percent ?? 0) < ($1.state.rank, $1.percent ?? 0) }
            if online.isEmpty { worst?.secondsLeft = nil }
            worst?.wanBytes = wan.isEmpty ? nil : wan.reduce(0, +)
            worst?.plainBytes = plain.max()
            let whole = WholeLayers.merging(all.flatMap { $0.wholeLayers ?? [] })
            worst?.wholeLayers = whole.isEmpty ? nil : whole
            let counts = clients.filter { $0.revision == worst?.activeRevision }.map(\.count)
            worst?.clients =
                counts.isEmpty || counts.contains(nil) ? nil : counts.reduce(0) { $0 + ($1 ?? 0) }
            let run = worst?.combinedRun(of: runners.map(\.progress))
            worst?.run = run
            site.rollouts[rollout.name] = worst
        }
        // The site runs these rollouts, although the head office has no approved list of them.
        for name in inventory.returnedSerials.keys where !rollouts.contains(where: { $0.name == name }) {
            let revisions = counted.compactMap { $0.report.rollouts[name]?.progress.activeRevision }
            guard let active = revisions.min() else { continue }
            var progress = RolloutProgress(.pending, "a returned list waits for edgenode fleet approve")
            progress.activeRevision = active
            site.rollouts[name] = progress
        }
        site.state =
            if online.isEmpty { sources.isEmpty ? .unknown : .offline } else if site.errorCount > 0 {
                .problem
            } else { silent.isEmpty && inventory.failure == nil ? .ok : .unknown }
        if site.state == .unknown, suspendedNode != nil { site.state = .problem }
        return site
    }

    private var suspendedNode: FleetStatus.Node? { silent.first { inventory.suspendedKeys.contains($0.key) } }

    /// Why reports that the site needs to be complete are missing.
    private var absence: String? {
        if inventory.failure != nil {
            return "the head office cannot read its site list; see edgenode site list"
        }
        if let node = suspendedNode { return "\(node.name) is suspended; see edgenode fleet" }
        if let node = silent.first {
            return "\(node.name) has never reported; start or upgrade it"
                + (record == nil ? "" : ", or run edgenode site replace \(name) --node \(node.key)")
        }
        return sources.isEmpty ? "no node has joined; run edgenode join at the site" : nil
    }

    /// Other nodes can serve the content of one that is offline, but they cannot run its program.
    private static func obstacle(fromRunner node: FleetStatus.Node, _ last: RolloutProgress, isTrial: Bool)
        -> RolloutProgress?
    {
        guard node.state == .offline else { return nil }
        if last.state == .failed, last.run?.state == .failed { return last }
        guard isTrial else { return nil }
        var progress = RolloutProgress(.pending, "node \(node.name) has a runner, but is offline")
        progress.activeRevision = last.activeRevision
        return progress
    }

    /// Why the site's reports must not release a revision to other sites.
    private func canaryObstacle(_ rollout: Rollout, superseded: FleetStatus.Node?) -> String? {
        if let superseded {
            return "node \(superseded.name) is offline, and a new key cannot pass its canary; "
                + "if the machine was replaced, run edgenode fleet forget \(superseded.key)"
        }
        guard record == nil, !inventory.sites.isEmpty,
            sources.values.allSatisfy({ $0.last.since / 1000 > rollout.created })
        else { return nil }
        return
            "a new site outside the site list cannot pass a canary; adopt it, or run edgenode rollout promote"
    }

    private func progress(of source: Source, with rollout: Rollout) -> RolloutProgress {
        let entry = source.report.rollouts[rollout.name]
        // A node decides by its own settings whether it is a target or a canary.
        let claimed = source.report.site
        let missesCanary =
            !rollout.promoted && rollout.isCanary(record?.identity ?? claimed) && !rollout.isCanary(claimed)
        var progress = RolloutProgress(.pending)
        if source.isAmbiguous {
            progress.detail = "node \(source.node.name) is cloned; see edgenode fleet"
        } else if let entry, entry.serial > rollout.serial {
            progress = RolloutProgress(
                .failed,
                "the node has a newer list of this name; "
                    + (inventory.returnedSerials[rollout.name] == nil
                        ? "" : "run edgenode fleet approve, or ")
                    + "create the rollout again")
        } else if let entry, entry.serial >= rollout.id, entry.progress.state != .untargeted, !missesCanary {
            return entry.progress.ignoringClients(isCandidate: !rollout.promoted)
        } else if missesCanary || !rollout.targets(claimed) {
            progress.detail =
                "fleet.site or fleet.labels on node \(source.node.name) differs from the site list"
        }
        progress.activeRevision = entry?.progress.activeRevision
        progress.run =
            source.report.idleRunners.contains(rollout.name) ? RunStatus(.pending) : entry?.progress.run
        return progress
    }
}
