import FleetProblems
import Gossip
import NodeTrust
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
    private var clientSources: [SiteClientNodes.Source] = []
    /// Set if this node belongs to the site, and has client nodes. It sends no report to itself.
    private var own: FleetStatus.Node?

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

    mutating func add(_ row: FleetRow, key: String, clients: ReceivedClientList?) {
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
        var observed = observations.problems
        // The list belongs to the key's latest report, which may name another site.
        if let clients, last.report.sequence == row.signed.report.sequence {
            let source = clientSource(clients, from: last)
            clientSources.append(source)
            if source.isIncomplete { observed.append(Problem(.clientNodesUnknown, subject: node.name)) }
        }
        node.setObserved(observed)
        node.health = node.health?.worded(for: observations.joinedNode)
        let problems = (node.observedProblems ?? []) + (node.health?.activeProblems ?? [])
        if !problems.errors.isEmpty { node.state = .problem }
        if last.isOffline(now: now) { node.state = .offline }
        sources[key] = Source(
            last: last, node: node, isAmbiguous: reports.dropLast().contains(where: \.isClone))
    }

    private func clientSource(_ clients: ReceivedClientList, from last: ReceivedReport)
        -> SiteClientNodes.Source
    {
        let skew = last.report.origin.map { $0.time - last.received / 1000 } ?? 0
        var source = SiteClientNodes.Source(
            last.signed.node, name: last.report.name, nodes: clients.list?.nodes ?? [],
            time: now / 1000 + skew)
        source.summary = clients.summary
        source.isCurrent = clients.isCurrent
        source.isOnline = !last.isOffline(now: now)
        source.lastSeenSeconds = Int(max(0, now - last.seen) / 1000)
        return source
    }

    mutating func add(own source: SiteClientNodes.Source) {
        clientSources.append(source)
        own = FleetStatus.Node(key: "\(source.member)", name: source.name, state: .ok, lastSeenSeconds: 0)
    }

    var clientNodes: SiteClientNodes {
        let isOnline = own != nil || sources.values.contains { $0.node.state != .offline }
        let removed = clientSources.isEmpty ? [] : inventory.removedClientKeys(ofSite: name)
        return SiteClientNodes(clientSources, isSiteOnline: isOnline, removed: removed)
    }

    func machines(for rollouts: [Rollout]) -> MachineList {
        let site = status(of: rollouts)
        var list = MachineList(clientNodes, active: site.rollouts.compactMapValues(\.activeRevision))
        let nodes = site.nodes.filter { $0.key != own?.key }
        list.machines = nodes.map { MachineList.Machine($0, report: sources[$0.key]?.report) } + list.machines
        return list
    }

    func status(of rollouts: [Rollout]) -> FleetStatus.Site {
        let clientNodes = self.clientNodes
        let sources = self.sources.values.sorted { $0.node.key < $1.node.key }
        let online = sources.filter { $0.node.state != .offline }
        // A node that is offline while others are not cannot hold up the site.
        let counted = online.isEmpty ? sources : online
        // Outside the inventory, any key can claim the site. Only one that reported alongside a node may stand in for it.
        let onlineSince = online.map(\.last.since).min() ?? .min
        let superseded = sources.filter {
            record == nil && $0.node.state == .offline && onlineSince > $0.last.seen
        }
        var nodes = sources.map(\.node) + silent
        if nodes.isEmpty, let own { nodes = [own] }
        var site = FleetStatus.Site(
            name: name,
            labels: Set(record?.labels ?? (counted + superseded).flatMap(\.report.site.labels)).sorted(),
            state: .ok, lastSeenSeconds: nodes.compactMap(\.lastSeenSeconds).min(),
            nodes: nodes.sorted { ($0.name, $0.key) < ($1.name, $1.key) }, rollouts: [:])
        site.enrolled = inventory.exists && inventory.failure == nil ? record != nil : nil
        site.timeZone = record?.timeZone ?? counted.compactMap(\.node.timeZone).first
        site.clientNodes = clientNodes.isEmpty ? nil : FleetStatus.ClientNodes(clientNodes)
        for rollout in rollouts {
            let identity = SiteIdentity(name: name, labels: site.labels)
            let isTrial = !rollout.promoted && rollout.isCanary(identity)
            let clientRunners = ClientRunners(of: clientNodes, for: rollout)
            var all = counted.filter { rollout.targets(record?.identity ?? $0.report.site) }.map {
                progress(of: $0, with: rollout)
            }
            let clients = all.map { (revision: $0.activeRevision, count: $0.clients) }
            let (wan, plain) = (all.compactMap(\.wanBytes), all.compactMap(\.plainBytes))
            if let absence, rollout.targets(record?.identity ?? SiteIdentity(name: name)) {
                all.append(RolloutProgress(.pending, absence))
            }
            if isOwnAlone, !clientRunners.isEmpty, rollout.targets(identity) {
                all.append(Self.progressOfSigner(with: rollout, isTrial: isTrial))
            }
            if isTrial, !isOwnAlone,
                let obstacle = canaryObstacle(rollout, superseded: superseded.first?.node)
            {
                all.append(RolloutProgress(.pending, obstacle))
            }
            let targeted = sources.filter { rollout.targets(record?.identity ?? $0.report.site) }
            let runners = targeted.map { (node: $0.node, progress: progress(of: $0, with: rollout)) }
                .filter { $0.progress.run != nil }
            if !online.isEmpty {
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
            site.rollouts[rollout.name] = worst.map { clientRunners.applied(to: $0, isTrial: isTrial) }
        }
        // The site runs these rollouts, although the head office has no approved list of them.
        for name in inventory.returnedSerials.keys where !rollouts.contains(where: { $0.name == name }) {
            let revisions = counted.compactMap { $0.report.rollouts[name]?.progress.activeRevision }
            guard let active = revisions.min() else { continue }
            var progress = RolloutProgress(.pending, "a returned list waits for edgenode fleet approve")
            progress.activeRevision = active
            site.rollouts[name] = progress
        }
        let isKnown = silent.isEmpty && inventory.failure == nil && clientNodes.incompleteSources.isEmpty
        site.state =
            if online.isEmpty && !isOwnAlone {
                sources.isEmpty ? .unknown : .offline
            } else if site.errorCount > 0 { .problem } else { isKnown ? .ok : .unknown }
        if site.state == .unknown, suspendedNode != nil { site.state = .problem }
        return site
    }

    private var isOwnAlone: Bool { own != nil && sources.isEmpty && silent.isEmpty }

    /// The node that signs a rollout installs nothing, and offers the revision to its client nodes at once.
    private static func progressOfSigner(with rollout: Rollout, isTrial: Bool) -> RolloutProgress {
        guard rollout.promoted || isTrial else {
            var progress = RolloutProgress(.waiting, "for the canaries")
            progress.activeRevision = rollout.releasedRevision?.revision
            return progress
        }
        var progress = RolloutProgress(.complete)
        progress.activeRevision = rollout.revision
        return progress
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
        return sources.isEmpty && own == nil ? "no node has joined; run edgenode join at the site" : nil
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
            let reported = entry.progress.ignoringClients(isCandidate: !rollout.promoted)
            return entry.serial < rollout.retry ?? 0 ? reported.awaitingRetry(on: source.node.name) : reported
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
