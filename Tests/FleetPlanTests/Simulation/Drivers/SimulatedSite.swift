import FleetModel

/// What all machines of one site share.
struct SimulatedContext {
    let world: SimulatedWorld
    let registry: SimulatedRegistry
    let releases: ReleaseHistory
    let site = SiteHistory()
    let zone: SimulatedZone
    let platform: String
}

/// The machines of one site, and the network between them.
final class SimulatedSite {
    let context: SimulatedContext
    let office: SimulatedHeadOffice
    /// Nil if the site reports to the head office directly.
    let parent: SimulatedParent?
    /// As the operator has set it at the head office.
    var profile: SimulatedProfile
    var nodes: [SimulatedNode] = []
    var clientNodes: [SimulatedClientNode] = []
    var isLinkUp = true
    /// Whether a site with a regional parent can also reach the head office.
    var hasDirectRoute = false

    init(
        _ profile: SimulatedProfile, office: SimulatedHeadOffice, parent: SimulatedParent?,
        _ context: SimulatedContext
    ) {
        self.profile = profile
        self.office = office
        self.parent = parent
        self.context = context
    }

    var name: String { profile.site.name }
    var world: SimulatedWorld { context.world }
    /// The positions of the nodes that are switched on.
    var running: [Int] { nodes.indices.filter { nodes[$0].isOn } }

    func work() {
        for index in running {
            // A busy machine reports again before it has started on a new list.
            guard !world.fault(oneIn: 8) else { continue }
            connect(index)
            nodes[index].work()
            nodes[index].runPrograms()
        }
        for index in clientNodes.indices where clientNodes[index].isOn {
            if let node = world.pick(running) { clientNodes[index].follow(&nodes[node]) }
            clientNodes[index].checkPulls()
        }
    }

    /// Tells a node what it can reach, and lets it follow its neighbors.
    private func connect(_ index: Int) {
        let neighbors = running.filter { $0 != index }.map { nodes[$0] }
        var network = SimulatedNode.Network()
        if nodes[index].hasWAN {
            network.upstream = available
            network.headOffice = reachesHeadOffice ? office : nil
        }
        for neighbor in neighbors {
            network.neighbors.append(neighbor.id)
            network.atNeighbors += neighbor.store.layers
            network.manifestsAtNeighbors += neighbor.store.manifests
        }
        nodes[index].network = network
        nodes[index].follow(neighbors)
    }

    /// Runs `rollout rollback` on a node.
    /// - Parameter isUndo: whether to name the newest revision, which ends a rollback.
    func rollBack(_ name: String, on index: Int, isUndo: Bool = false) {
        connect(index)
        guard let newest = nodes[index].disk.lists[name], let active = nodes[index].history.active[name]
        else { return }
        let neighbors =
            running.filter { $0 != index }.compactMap { nodes[$0].neighborState.rollouts[name] }
            + nodes[index].keptEntries(of: name)
        // The head office may keep a rollback that competes with this one, as a node that is off may.
        let kept = office.ledger.records(ofSite: self.name)[name]?.rollback
        let known =
            (neighbors.compactMap(\.standing)
                + [nodes[index].disk.installed[name]?.standing(isServed: true)].compactMap(\.self))
        let knowsKeptRollback =
            kept.map { kept in known.contains { $0.rollback == kept || $0.ended.contains(kept) } } ?? true
        let revision = isUndo ? newest.revision : nil
        guard nodes[index].rollBack(name, to: revision, neighbors: neighbors) else { return }
        world.note(isUndo ? .siteRollbackUndone : .siteRollback, "\(nodes[index].name): \(name)")
        if !isUndo { nodes[index].checkRollbackTarget(of: name, leaving: active) }
        // The nodes exchange nothing about a rollout that does not target them.
        let hasAllNodes =
            nodes.allSatisfy { $0.isOn && $0.history.targeted.contains(name) } && knowsKeptRollback
        // The head office may have rolled back to the same content, which the node then does not reject.
        if isUndo || nodes[index].history.active[name]?.content == newest.content {
            context.site.noteUndo(returningTo: newest, hasAllNodes: hasAllNodes)
        } else {
            context.site.noteRollback(from: newest, leaving: active.revision, hasAllNodes: hasAllNodes)
        }
    }
}
