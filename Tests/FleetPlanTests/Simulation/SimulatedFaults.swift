/// Starts and ends the faults that last for rounds. The drivers add those of single steps.
struct SimulatedFaults {
    private let fleet: SimulatedFleet
    private var backup: SimulatedHeadOffice.Disk?

    init(_ fleet: SimulatedFleet) { self.fleet = fleet }

    private var world: SimulatedWorld { fleet.world }

    mutating func disturb() {
        disturbHeadOffice()
        for site in fleet.sites {
            site.isLinkUp = nextState(site.isLinkUp, failsOneIn: 12, .outage, site.name)
            for index in site.nodes.indices { disturb(node: index, of: site) }
            for index in site.clientNodes.indices where world.chance(oneIn: 5) {
                site.clientNodes[index].cutPower()
                site.clientNodes[index].isOn = world.chance(oneIn: 2)
            }
        }
    }

    /// Returns the next state of something that fails now and then, and recovers after a few rounds.
    private func nextState(_ wasUp: Bool, failsOneIn count: Int, _ event: SimulatedEvent, _ name: String = "")
        -> Bool
    {
        guard wasUp else {
            let recovers = world.chance(oneIn: 2)
            if recovers { world.log("end of \(event) \(name)") }
            return recovers
        }
        guard world.chance(oneIn: count) else { return true }
        world.note(event, name)
        return false
    }

    private mutating func disturbHeadOffice() {
        let office = fleet.office
        office.isUp = nextState(office.isUp, failsOneIn: 15, .headOfficeOutage)
        fleet.registry.isUp = nextState(fleet.registry.isUp, failsOneIn: 12, .registryOutage)
        fleet.parent.isUp = nextState(fleet.parent.isUp, failsOneIn: 20, .parentOutage)
        fleet.parent.isLinkUp = nextState(fleet.parent.isLinkUp, failsOneIn: 20, .outage, "region")
        switch world.below(32) {
        case 0..<3: office.restart()
        case 3..<7: backup = office.disk
        case 7:
            guard let backup else { break }
            world.note(.headOfficeRestore)
            office.restore(backup)
            for site in fleet.sites { SimulatedOperator.rollouts.forEach(site.context.site.noteForgotten) }
            fleet.updateRunHistories { _, runs in runs.isRetryOwed = false }
        case 8..<16:
            world.note(.registryCleanup)
            fleet.registry.deleteUntagged()
        case 16: corruptStock()
        default: break
        }
    }

    private func corruptStock() {
        guard let platform = world.pick(fleet.office.stock.stored.keys.sorted()),
            let build = world.pick(fleet.office.stock[platform].elements)
        else { return }
        world.note(.headOfficeCorruption, "\(build) for \(platform)")
        fleet.office.stock.stored[platform]? -= BuildSet(build)
    }

    private func disturb(node index: Int, of site: SimulatedSite) {
        var node = site.nodes[index]
        node.hasWAN = nextState(node.hasWAN, failsOneIn: 25, .lostWAN, node.name)
        node.isOn = nextState(node.isOn, failsOneIn: 30, .nodeOff, node.name)
        node.store.isDiskFull = !nextState(!node.store.isDiskFull, failsOneIn: 25, .fullDisk, node.name)
        switch world.below(100) {
        case 0..<4: node.cutPower()
        case 4..<8:
            node.store.capacity = 3 + world.below(6)
            world.note(.smallDisk, "\(node.name): \(node.store.capacity)")
        case 8..<11:
            node.clockError = Int64(world.below(200_000) - 100_000) * 3601
            world.note(.wrongClock, "\(node.name): \(node.clockError)")
        case 11..<15: corrupt(&node)
        case 15: return replace(node: index, of: site)
        case 16..<28 where !site.context.site.rollbacks.isEmpty: return replace(node: index, of: site)
        default: break
        }
        if !node.isOn { node.cutPower() }
        site.nodes[index] = node
    }

    /// The node finds a corrupt layer, and deletes it.
    private func corrupt(_ node: inout SimulatedNode) {
        guard let build = world.pick(node.store.layers.elements) else { return }
        world.note(.corruption, "\(node.name): \(build)")
        node.store.layers -= BuildSet(build)
        node.history.excused.insert(build)
    }

    private func replace(node index: Int, of site: SimulatedSite) {
        world.note(.replacedMachine, site.nodes[index].name)
        site.nodes[index] = fleet.newNode(at: site, position: index)
        site.context.site.noteReplacedMachine()
        if site.context.site.rollbacks.values.contains(where: \.isBinding) {
            world.note(.rollbackOutlastsMachine)
        }
        fleet.office.enroll(fleet.sites)
    }

    /// Damages active releases, in ways that only the nodes' own checks can find.
    func damageReleases() {
        for site in fleet.sites {
            let index = world.below(site.nodes.count)
            if world.chance(oneIn: 2) { corrupt(&site.nodes[index]) }
            guard world.chance(oneIn: 3) else { continue }
            world.note(.accessMistake, site.nodes[index].name)
            site.nodes[index].deniesClients = true
        }
    }

    /// Ends the faults, and upgrades the regional parent. Clocks stay wrong, and a node may stay without the WAN if one of its neighbors has it.
    func end() {
        world.log("the faults end")
        fleet.office.isUp = true
        fleet.registry.isUp = true
        fleet.parent.isUp = true
        fleet.parent.isLinkUp = true
        fleet.parent.passesSealedRequests = true
        for site in fleet.sites {
            site.isLinkUp = true
            site.nodes[world.below(site.nodes.count)].hasWAN = true
            for index in site.clientNodes.indices { site.clientNodes[index].isOn = true }
            for index in site.nodes.indices {
                site.nodes[index].isOn = true
                site.nodes[index].deniesClients = false
                site.nodes[index].store.isDiskFull = false
                site.nodes[index].store.capacity = SimulatedStore.ampleCapacity
            }
        }
    }

    func restoreWAN() {
        for site in fleet.sites {
            for index in site.nodes.indices { site.nodes[index].hasWAN = true }
        }
    }
}
