import FleetModel
import FleetPlan

/// Performs the steps of `SitePlan` and `UpkeepPlan` on the model of the store.
extension SimulatedNode {
    private static let failedWrite = SitePlan.Outcome.failed("a write has failed")
    private static let unavailable = SitePlan.Outcome.failed("the content is unavailable")

    mutating func perform(_ step: SitePlan.Step, _ worker: inout SimulatedWorker) -> SitePlan.Outcome {
        let name = worker.rollout
        switch step {
        case .check(let check, let revision): return run(check, on: revision)
        case .hold(let installed, let pending): return hold(installed, pending: pending, for: name)
        case .survey(let revision):
            let missing = revision.content.builds - store.manifests
            guard (network.upstream + network.manifestsAtNeighbors).contains(missing) else {
                return Self.unavailable
            }
            guard missing.isEmpty || !store.isDiskFull else { return Self.failedWrite }
            store.manifests += missing
            return .survey(survey(of: revision))
        case .measureSpace:
            worker.measuredSpace = store.freeSpace
            let free = Int64(store.freeSpace)
            return .space(SitePlan.Space(forContent: free, besideDeltas: free - 1))
        case .measureGains(let groups, let revision): return .gains(gains(ofGivingUp: groups, for: revision))
        case .giveUp(let revisions): return giveUp(revisions)
        case .fetch(let revision, let window): return fetch(revision, hasWindow: window != nil, &worker)
        case .switchTags(let contents, let incoming):
            let outcome = switchTags(of: contents, activating: incoming, for: name)
            if case .tags = outcome { worker.hasSwitchedTags = true }
            return outcome
        case .save(let record):
            guard canWrite() else { return Self.failedWrite }
            save(record, for: name, .headOffice)
        case .endFirstInstall: disk.initial?.remove(name)
        case .countTransfer, .fetchAttachments, .fetchForeignLayers, .finish: break
        }
        return .done
    }

    private func run(_ check: SitePlan.Check, on revision: Rollout) -> SitePlan.Outcome {
        switch check {
        case .policy:
            let denying = disk.installed.filter { $1.settings.map(revision.content.isDenied) == true }
            checkDenial(of: revision.name, by: denying.keys.sorted())
            return denying.isEmpty ? .done : .denied("the policy denies an image")
        case .clients: return deniesClients ? .failed("no client may pull the content") : .done
        default: return world.fault(oneIn: 100) ? .failed("a check has failed") : .done
        }
    }

    // MARK: space

    private mutating func hold(_ installed: [Rollout.Content], pending: Rollout.Content?, for name: String)
        -> SitePlan.Outcome
    {
        memory.pending[name] = pending
        var hold = SimulatedStore.Hold(builds: pending?.builds ?? BuildSet())
        hold.add(installed)
        guard hold != store.holds[name] else { return .done }
        guard canWrite() else { return Self.failedWrite }
        store.holds[name] = hold
        return .done
    }

    private func gains(ofGivingUp groups: [[Rollout]], for incoming: Rollout) -> [Int64] {
        var kept = disk.installed.values.flatMap(\.revisions)
        func storedCount() -> Int {
            (kept.reduce(incoming.content.builds) { $0 + $1.content.builds } & store.layers).count
        }
        let before = storedCount()
        return groups.map { group in
            kept.removeAll { revision in group.contains { $0.name == revision.name && $0.id == revision.id } }
            return Int64(before - storedCount())
        }
    }

    private mutating func giveUp(_ revisions: [Rollout]) -> SitePlan.Outcome {
        world.note(.givenUpForSpace, "\(name): \(revisions.map(\.summary))")
        for name in Set(revisions.map(\.name)).sorted() {
            guard let before = disk.installed[name] else { continue }
            guard canWrite() else { return Self.failedWrite }
            save(before.releasing(revisions), for: name, .headOffice)
            let kept = disk.installed[name]?.contents ?? []
            if kept.isEmpty { _ = switchTags(of: before.contents, for: name) }
            if case .failed = hold(kept, pending: memory.pending[name], for: name) { return Self.failedWrite }
        }
        return .done
    }

    // MARK: downloads

    private func survey(of revision: Rollout) -> SitePlan.Survey {
        let builds = revision.content.builds
        let missing = builds - store.layers
        var survey = SitePlan.Survey()
        survey.totalBytes = Int64(builds.count)
        survey.missingBytes = Int64(missing.count)
        survey.neededBytes = survey.missingBytes
        survey.isComplete = missing.isEmpty
        survey.isAtNeighbors = revision.delivery.replicas != nil && network.atNeighbors.contains(missing)
        return survey
    }

    private mutating func fetch(_ revision: Rollout, hasWindow: Bool, _ worker: inout SimulatedWorker)
        -> SitePlan.Outcome
    {
        if world.bug == .skipsRepairs, worker.job == .keepActive { return Self.unavailable }
        reportProgress(with: revision, worker)
        let missing = revision.content.builds - store.layers
        checkFetch(of: missing, measuredSpace: worker.measuredSpace)
        // Downloads can take hours.
        if world.fault(oneIn: 4) { worker.due = world.now + 3600 }
        for build in missing.elements {
            guard (network.upstream + network.atNeighbors).contains(build) else { return Self.unavailable }
            guard store.freeSpace > 0 else { return Self.failedWrite }
            if world.fault(oneIn: 12) {
                if world.bug == .activatesPartialDownload { return .survey(SitePlan.Survey()) }
                return hasWindow ? .survey(survey(of: revision)) : Self.unavailable
            }
            store.layers.insert(build)
            world.note(history.excused.contains(build) ? .repair : .download, "\(name): \(build)")
            history.excused -= BuildSet(build)
        }
        return .survey(survey(of: revision))
    }

    private mutating func reportProgress(with revision: Rollout, _ worker: SimulatedWorker) {
        guard var progress = worker.plan?.report(of: survey(of: revision).progress(.fetching)),
            let own = worker.revision
        else { return }
        progress.activeRevision = disk.installed[own.name]?.active.revision
        if worker.job == .install { memory.progress.record(progress, of: own) }
        if worker.job == .keepActive { memory.progress.recordRepair(progress, of: own) }
    }

    // MARK: tags

    /// Points the tags that these contents name at their winners, in one transaction.
    mutating func switchTags(
        of contents: [Rollout.Content], activating incoming: Rollout? = nil, for name: String
    )
        -> SitePlan.Outcome
    {
        if let incoming {
            checkSwitch(to: incoming)
            history.everActive[name, default: BuildSet()] += incoming.content.builds
        }
        let records = world.bug == .lastSwitchWins ? disk.installed.filter { $0.key == name } : disk.installed
        let shared = SharedTags(records, activating: incoming) { $0.repository }
        var winners = outdatedTags(of: contents, shared)
        if winners.contains(where: { $0.rollout != name }), world.bug != .switchesHalfOfARevision {
            winners = outdatedTags(of: contents + records.values.map(\.active.content), shared)
        }
        let blocked = winners.filter { !store.manifests.contains(Build($0.image)) }.map(\.rollout)
        let moved = winners.filter { !blocked.contains($0.rollout) }.map { Build($0.image) }
        if !moved.isEmpty {
            guard canWrite() else { return Self.failedWrite }
            for build in moved { store.tags[build.tag] = build }
            world.log("\(self.name): \(name) points tags at \(moved)")
            checkTagsMoveTogether(moved, activating: incoming)
        }
        guard !blocked.contains(name) || disk.installed[name]?.isTargeted == false else {
            return .failed("a manifest is no longer stored")
        }
        let holdsTags = store.holds[name]?.tagged.isEmpty == false
        if blocked.isEmpty, holdsTags, history.active[name] != nil { history.switched.insert(name) }
        return .tags(shared.standing(of: name))
    }

    /// Returns the winner of each tag that these contents name, unless the tag points to it.
    private func outdatedTags(of contents: [Rollout.Content], _ shared: SharedTags) -> [SharedTags.Claim] {
        let named = contents.reduce(BuildSet()) { $0 + $1.builds }
        return Build.Tag.allCases.compactMap { tag in
            guard let build = named[tag], let winner = shared.winner(of: build.image.repository) else {
                return nil
            }
            return store.tags[tag] == Build(winner.image) ? nil : winner
        }
    }
}
