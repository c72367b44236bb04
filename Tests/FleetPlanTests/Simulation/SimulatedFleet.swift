import FleetModel

/// A registry, a head office, a regional parent and three sites of one to three nodes. The last site is behind the parent.
final class SimulatedFleet {
    let world: SimulatedWorld
    let registry = SimulatedRegistry()
    let office: SimulatedHeadOffice
    let parent: SimulatedParent
    private(set) var sites: [SimulatedSite] = []
    private var keys = 0

    init(_ world: SimulatedWorld) {
        self.world = world
        office = SimulatedHeadOffice(world, registry: registry, history: ReleaseHistory())
        parent = SimulatedParent(below: office)
        let shift = world.below(3)
        for number in 0..<3 { addSite(number: number, nodes: 1 + (number + shift) % 3) }
        parent.passesSealedRequests = !world.chance(oneIn: 4)
        office.enroll(sites)
    }

    private func addSite(number: Int, nodes: Int) {
        var labels = [world.chance(oneIn: 2) ? "ring=early" : "ring=late"]
        if number == 0 || world.chance(oneIn: 3) { labels.append(SimulatedOperator.canaryLabel) }
        let context = SimulatedContext(
            world: world, registry: registry, releases: office.history,
            zone: SimulatedZone(offset: Int64(world.below(24)) * 3600),
            platform: number == 1 ? "linux/arm64" : "linux/amd64")
        let profile = SimulatedProfile(site: SiteIdentity(name: "shop-\(number)", labels: labels))
        let site = SimulatedSite(profile, office: office, parent: number < 2 ? nil : parent, context)
        site.hasDirectRoute = world.chance(oneIn: 2)
        site.nodes = (0..<nodes).map { newNode(at: site, position: $0) }
        site.clientNodes = (0..<world.below(3)).map { position in
            keys += 1
            return SimulatedClientNode(
                number: keys, name: "\(site.name)-till\(position)", runners: randomRunners(), context)
        }
        sites.append(site)
    }

    /// Returns a machine that has just joined.
    func newNode(at site: SimulatedSite, position: Int) -> SimulatedNode {
        keys += 1
        return SimulatedNode(
            number: keys, name: "\(site.name)-\(position)", profile: site.profile, runners: randomRunners(),
            site.context)
    }

    private func randomRunners() -> [String] {
        SimulatedOperator.rollouts.filter { _ in world.chance(oneIn: 2) }
    }

    /// False if the registry has deleted a build that the head office lacks. Only a new release helps then.
    func isObtainable(_ builds: BuildSet) -> Bool {
        sites.allSatisfy { office.available(for: $0.context.platform).contains(builds) }
    }

    /// - Parameter change: gets the rollout's name.
    func updateRunHistories(_ change: (String, inout RunHistory) -> Void) {
        func update(_ runners: inout [String: SimulatedRunner]) {
            for (name, var runner) in runners {
                change(name, &runner.history)
                runners[name] = runner
            }
        }
        for site in sites {
            for index in site.nodes.indices { update(&site.nodes[index].runners) }
            for index in site.clientNodes.indices { update(&site.clientNodes[index].runners) }
        }
    }

    /// Lets every machine report, work and report again.
    func runRound() {
        if office.isUp {
            office.fetchContent()
            office.checkStock(for: sites)
        }
        parent.synchronize()
        for site in sites {
            site.exchangeReports()
            site.work()
            site.exchangeReports()
        }
        parent.synchronize()
    }
}
