import FleetModel
import FleetPlan
import NodeTrust

/// Follows the site's other nodes and the head office's records as `NeighborState` and `SiteAgreement` decide, and performs rollbacks at the site.
extension SimulatedNode {
    var neighborState: NeighborState {
        var record = SiteRecord(id: site.name, name: site.name)
        record.labels = site.labels
        var state = NeighborState()
        state.isConnected = memory.isConnected
        state.profile = NeighborState.Profile(record, settings: disk.profile.settingsVersion)
        state.rollouts = disk.lists.mapValues {
            NeighborState.Entry(
                $0, installed: disk.installed[$0.name], site: site, isServed: isSettled($0.name))
        }
        return state
    }

    mutating func follow(_ neighbors: [SimulatedNode]) {
        let states = neighbors.map(\.neighborState)
        var own = neighborState
        if let source = states.first(where: { $0.isConnected == true }),
            let newer = own.newerProfile(of: source)
        {
            var profile = disk.profile
            profile.site.labels = newer.labels
            apply(profile)
            own = neighborState
        }
        for (neighbor, state) in zip(neighbors, states) {
            if own.replaces(asReplica: state) { network.neighbors.removeAll { $0 == neighbor.id } }
            let runs = neighbor.disk.installed.mapValues { neighbor.sharedRuns(of: $0.active.name) }
            memory.runsOfNeighbors[neighbor.id] = runs
            let lists = own.newerLists(of: state).compactMap { neighbor.disk.lists[$0] }
            guard !lists.isEmpty, world.bug != .ignoresListsOfNeighbors else { continue }
            world.note(.listFromNeighbor)
            accept(lists)
        }
        guard world.bug != .keepsRollbackOnItsNode else { return }
        for (name, list) in disk.lists.sorted(by: { $0.key < $1.key }) {
            let entries = states.compactMap { $0.rollouts[name] } + keptEntries(of: name)
            // The merge is a task of its own, which may run later than the worker.
            let isLate = world.fault(oneIn: 6)
            if !isLate {
                agree(on: list, with: entries, neighbors)
                catchUp(on: list, with: entries, neighbors)
            }
            let awaitsLink =
                disk.installed[name] == nil && memory.keptRecords[name] != nil && network.headOffice == nil
            let isPending = SiteAgreement(
                list, installed: recordWithRuns(of: name), site: site, neighbors: entries
            )
            .isPending(leading: memory.leading[name])
            if isPending, isLate || awaitsLink {
                memory.unmerged.insert(name)
            } else {
                memory.unmerged.remove(name)
            }
        }
    }

    func keptEntries(of name: String) -> [NeighborState.Entry] {
        memory.keptRecords[name].map { [NeighborState.Entry(kept: $0)] } ?? []
    }

    private func revisionFromHeadOffice(_ id: UInt64, of name: String) -> Rollout? {
        guard memory.keptRecords[name] != nil,
            let revision = network.headOffice?.disk.records[name]?.revision(withID: id),
            revision.targets(site)
        else { return nil }
        world.note(.revisionFromHeadOffice, "\(self.name): \(revision.summary)")
        return revision
    }

    private mutating func catchUp(
        on list: Rollout, with entries: [NeighborState.Entry], _ neighbors: [SimulatedNode]
    ) {
        let name = list.name
        let active = neighbors.compactMap { $0.history.active[name]?.revision.id }
        let kept = [memory.keptRecords[name]?.active].compactMap(\.self)
        memory.seenAtNeighbors[name, default: []].formUnion(
            active + kept.filter { context.site.wasActivated($0, of: name) })
        let id = SiteAgreement(list, installed: disk.installed[name], site: site, neighbors: entries)
            .leadingRevision
        guard id != memory.leading[name]?.id else { return }
        let known = ([self] + neighbors).flatMap { $0.signedRevisions(of: name) }
        memory.leading[name] =
            known.first { $0.id == id } ?? id.flatMap { revisionFromHeadOffice($0, of: name) }
        if memory.leading[name] != nil { wakeWorkers() }
    }

    /// The revisions of which this node has a signed list.
    private func signedRevisions(of name: String) -> [Rollout] {
        let list = disk.lists[name]
        return [list, list?.releasedRevision].compactMap(\.self) + (disk.installed[name]?.revisions ?? [])
    }

    private mutating func agree(
        on list: Rollout, with entries: [NeighborState.Entry], _ neighbors: [SimulatedNode]
    ) {
        let name = list.name
        let before = recordWithRuns(of: name)
        var fetched: [Rollout] = []
        for _ in 0..<10 {
            switch SiteAgreement(list, installed: before, site: site, neighbors: entries, fetched: fetched)
                .step
            {
            case .keep: return
            case .fetch(let id):
                let known = neighbors.flatMap { $0.signedRevisions(of: name) }
                let atNeighbors =
                    neighbors.isEmpty ? nil : known.first { $0.id == id } ?? rejectedRevision(id, of: name)
                guard let revision = atNeighbors ?? revisionFromHeadOffice(id, of: name)
                else {
                    return world.log(
                        "\(self.name): nobody has the revision \(id % 10_000_000) of \(name)")
                }
                fetched.append(revision)
            case .save(let record):
                guard canWrite() else {
                    memory.toldRollbacks[name] = nil
                    return
                }
                if record.active.id != before?.active.id { world.note(.rollbackFromNeighbor, self.name) }
                save(record, for: name, record.rejected == nil ? .undo : .siteRollback)
                return restart(.install, of: name)
            }
        }
        world.expect(.siteAgreement, false, "\(self.name) keeps fetching revisions of \(name)")
    }

    /// A node keeps the list of the revision that its rollback rejects.
    private func rejectedRevision(_ id: UInt64, of name: String) -> Rollout? {
        context.site.rejectedLists.first { $0.name == name && $0.id == id }
    }

    /// Runs `rollout rollback` on this node, and returns whether it has changed anything.
    mutating func rollBack(_ name: String, to revision: Int?, neighbors: [NeighborState.Entry]) -> Bool {
        guard let newest = disk.lists[name], let before = recordWithRuns(of: name) else { return false }
        var record = before
        let time = time ?? world.now + clockError
        do { try record.rollBackSite(from: newest, to: revision, at: time, neighbors: neighbors) } catch {
            world.log("\(self.name): \(error)")
            return false
        }
        guard record != before, canWrite() else { return false }
        save(record, for: name, record.rejected == nil ? .undo : .siteRollback)
        restart(.install, of: name)
        if world.fault(oneIn: 10) { cutPower() } else { _ = switchTags(of: record.contents, for: name) }
        return true
    }
}
