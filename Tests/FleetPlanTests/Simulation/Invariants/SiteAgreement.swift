import FleetModel

/// All machines of a site serve the same revision, and a rollback at the site lasts.
extension SimulatedNode {
    func checkRollbackLasts(activating revision: Rollout) {
        let name = revision.name
        guard let rollback = context.site.rollbacks[name], rollback.isBinding,
            history.active[name]?.cause == .siteRollback
                || history.active[name] == nil && memory.toldRollbacks[name] == rollback.rejected
        else {
            return
        }
        world.expect(
            .siteAgreement, revision.content != rollback.rejected,
            "\(self.name) undoes the rollback of \(name)")
    }
}

extension SimulatedSite {
    /// While a site waits for the canaries, its machines move only forward, to the released revision. One stays where it is
    /// if there is none, or if it got a later candidate while the site was a canary.
    func hasRevisionToInstall(_ list: Rollout) -> Bool {
        if list.promoted || list.isCanary(profile.site) { return true }
        guard let released = list.releasedRevision, released.targets(profile.site) else { return false }
        let ofNodes = nodes.compactMap { $0.history.active[list.name]?.revision.id }
        let ofClientNodes = clientNodes.compactMap { $0.rollouts.activeRevision(of: list.name)?.id }
        return (ofNodes + ofClientNodes).allSatisfy { $0 <= released.id }
    }

    /// False if the site has rolled back to a build that nobody has any more. Only an undo or a new release helps then.
    func canObtainActiveRevisions(of name: String) -> Bool {
        let stored = nodes.reduce(office.available(for: context.platform)) { $0 + $1.store.layers }
        return nodes.allSatisfy { node in
            node.history.active[name].map { $0.cause == .headOffice || stored.contains($0.builds) } ?? true
        }
    }

    func isDecided(_ list: Rollout) -> Bool {
        !list.targets(profile.site) || hasRevisionToInstall(list)
    }

    /// Call it when the fleet has settled.
    func checkAgreement(on lists: [Rollout]) {
        let first = nodes[0]
        let hasAllRollbackTargets = SimulatedOperator.rollouts.allSatisfy(canObtainActiveRevisions)
        for list in lists where list.targets(profile.site) {
            let name = list.name
            for node in nodes {
                world.expect(
                    .siteAgreement, node.disk.lists[name]?.serial == list.serial,
                    "\(node.name) lacks the newest list of \(name)")
            }
            guard hasRevisionToInstall(list) else { continue }
            let content = first.history.active[name]?.content
            for node in nodes {
                world.expect(
                    .siteAgreement, node.history.active[name]?.content == content,
                    "\(first.name) and \(node.name) serve different revisions of \(name)")
            }
            guard let content else { continue }
            for client in clientNodes {
                // A client node keeps a rollback that the site's nodes have lost, until the next revision.
                let followsOperator = client.rollouts.decisions[name]?.order.time ?? 0 != 0
                if followsOperator, context.site.rollbacks[name]?.isBinding == false { continue }
                let builds = client.rollouts.activeRevision(of: name).map { BuildSet($0.images) }
                world.expect(
                    .siteAgreement, builds == content.builds,
                    "\(client.name) follows another revision of \(name)")
            }
            for build in content.builds.elements where lists.allSatisfy(isDecided) && hasAllRollbackTargets {
                world.expect(
                    .siteAgreement,
                    nodes.allSatisfy { $0.store.tags[build.tag] == first.store.tags[build.tag] },
                    "the nodes of \(self.name) disagree on the tag \(build.tag)")
            }
            guard let rollback = context.site.rollbacks[name], rollback.isBinding else { continue }
            world.expect(
                .siteAgreement, content != rollback.rejected, "\(self.name) has lost its rollback of \(name)")
        }
    }
}
