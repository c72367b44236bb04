import FleetModel

/// The last good release can always be restored: from the head office, and at the site without a link or free space.
extension SimulatedNode {
    /// Returns the last good release, as far as this node's list can tell. Before it come the newer revisions that the node
    /// may rightly take for good, because it need not know that they have failed elsewhere at the site. The result is empty
    /// if no revision is certainly good.
    private func lastGoodReleases(of name: String) -> [NodeHistory.Activation] {
        let lineage = context.releases[disk.lists[name]]
        guard !history.hasRepeatedNumbers(of: name) else { return [] }
        var found: [NodeHistory.Activation] = []
        for activation in (history.activations[name] ?? []).reversed() {
            // A list of a restored head office says nothing about the revisions that it has lost.
            let revision = lineage[activation.revision.id]
            // It may even have withdrawn another revision with the same number.
            let isNumberWithdrawn =
                disk.lists[name]?.withdrawn?.contains(activation.revision.revision) == true
            if revision == nil, isNumberWithdrawn { return [] }
            // Or it may have lost the promotion, and then withdrawn what this node knew as released.
            if revision?.isReleased == false, revision?.isAbandoned == true,
                context.releases.revision(activation.revision.id, of: name)?.isReleased == true
            {
                return []
            }
            if revision?.isGood == false || activation.isGivenUp || activation.isLeft || activation.hasFailed
            {
                continue
            }
            found.append(activation)
            if revision != nil, !context.site.suspects.contains(activation.builds) { return found }
        }
        return []
    }

    /// Call it when a step has ended the holds of some builds.
    mutating func checkLastGoodIsHeld(dropping dropped: BuildSet) {
        for (name, var activations) in history.activations.sorted(by: { $0.key < $1.key }) {
            let good = isEntitled(name) && !awaitsHold(name) ? lastGoodReleases(of: name) : []
            world.expect(
                .lastGoodRelease, good.isEmpty || good.contains { ($0.builds & dropped).isEmpty },
                "\(self.name) has given up \(good.map(\.revision.summary))")
            for index in activations.indices where !(activations[index].builds & dropped).isEmpty {
                activations[index].isGivenUp = true
            }
            history.activations[name] = activations
        }
    }

    /// Rolls each rollout back on a copy of this node that has neither a network nor free space.
    func checkRollbackAtSite() {
        for active in claims where history.activations[active.name]?.count != 1 {
            let name = active.name
            let good = lastGoodReleases(of: name)
            // After a first rollback, the command needs the number.
            let number = disk.installed[name]?.rejected == nil ? nil : good.last?.revision.revision
            var copy = self
            copy.network = Network()
            copy.store.isDiskFull = true
            world.hypothetically { _ = copy.rollBack(name, to: number, neighbors: []) }
            if number == nil { copy.checkRollbackTarget(of: name, leaving: active) }

            let isActiveBad = !good.isEmpty && !good.contains { $0.content == active.content }
            guard isActiveBad, good.allSatisfy({ store.manifests.contains($0.builds) }) else { continue }
            world.note(.restoreDrill)
            let restored = copy.history.active[name]
            world.expect(
                .lastGoodRelease, good.contains { $0.content == restored?.content && copy.hasTags(of: $0) },
                "a rollback on \(self.name) does not lead from \(active.revision.summary) to \(good.map(\.revision.summary)), "
                    + "but to \(restored?.revision.summary ?? "nothing") with the tags \(copy.store.tags.values)"
            )
        }
    }

    /// Call it after `rollout rollback` without a number, which must not choose a revision that is known to be bad.
    func checkRollbackTarget(of name: String, leaving left: NodeHistory.Activation) {
        guard let active = history.active[name], active.content != left.content else { return }
        guard !history.hasRepeatedNumbers(of: name) else { return }
        let revision = context.releases[disk.lists[name]][active.revision.id]
        world.expect(
            .lastGoodRelease, revision?.isGood != false && !active.hasFailed,
            "a rollback on \(self.name) returns to the bad \(active.revision.summary)")
    }

    /// A rollback from the head office to the last good release needs neither space nor a download.
    func checkRollbackNeedsNothing(_ result: RolloutProgress, of list: Rollout) {
        guard list.restores != nil, result.state == .failed, !world.hasFaults, isEntitled(list.name),
            let good = lastGoodReleases(of: list.name).first, good.content == list.content,
            store.layers.contains(good.builds)
        else { return }
        world.expect(.lastGoodRelease, false, "\(list.summary) fails on \(name): \(result.detail ?? "")")
    }
}

extension SimulatedHeadOffice {
    /// - Parameter list: what `rollout rollback` is about to sign; nil if it changes nothing.
    func checkRollback(of name: String, to list: Rollout?) {
        guard hasAllRecords else { return }
        let lineage = history[disk.lists[name]]
        let good = lineage.revisions.last { $0.isGood && $0.content == list?.content }
        let wanted = lineage.rollbackTarget ?? good?.content
        world.expect(
            .lastGoodRelease, list?.content == wanted,
            "the head office rolls \(name) back to \(list?.summary ?? "nothing"), not to \(wanted?.builds ?? BuildSet())"
        )
    }
}
