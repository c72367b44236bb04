import FleetModel

/// Runs one seed: days of commands and faults, a time without faults, and at last the operator's remedies.
struct FleetSimulation {
    let world: SimulatedWorld
    private let fleet: SimulatedFleet
    private let person: SimulatedOperator
    private var faults: SimulatedFaults
    private var status = FleetStatus()

    init(seed: UInt64, bug: PlantedBug? = nil, isTraced: Bool = false) {
        world = SimulatedWorld(seed: seed, bug: bug, isTraced: isTraced)
        fleet = SimulatedFleet(world)
        person = SimulatedOperator(fleet: fleet)
        faults = SimulatedFaults(fleet)
    }

    private var shownSites: [(SimulatedSite, FleetStatus.Site)] { Array(zip(fleet.sites, status.sites)) }

    mutating func run() {
        for name in SimulatedOperator.rollouts { person.releaseFix(name) }
        for _ in 0..<14 {
            runRound()
            faults.disturb()
            for _ in 0..<world.below(6) { person.runRandomCommand() }
        }
        world.hasFaults = false

        // The lasting faults are still there, and many revisions are waiting.
        for name in SimulatedOperator.rollouts where world.chance(oneIn: 3) {
            person.releaseBrokenCandidate(name)
        }
        faults.damageReleases()
        runRound()
        runRound()
        for (site, shown) in shownSites { site.checkActiveReleases(shown: shown) }

        faults.end()
        settle()
        checkSettledSites()

        faults.restoreWAN()
        person.applyRemedies()
        settle(until: \.isComplete)
        checkSettledSites()
        checkConvergence()
    }

    private mutating func runRound() {
        world.hasEnded = !world.violations.isEmpty
        guard !world.hasEnded else { return }
        world.advance(by: SimulatedWorld.round)
        world.log("--- round at \(world.now % 10_000_000)")
        let office = fleet.office
        let activity = world.activity
        fleet.runRound()
        for site in fleet.sites {
            for index in site.running {
                site.nodes[index].checkAfterRound(hasChanged: world.activity != activity)
            }
        }
        status = office.status
        for (site, shown) in shownSites {
            site.checkStatus(shown, at: office)
            for (_, progress) in shown.rollouts.sorted(by: { $0.key < $1.key }) { world.see(progress.state) }
        }
        guard office.isUp else { return }
        for list in office.observeCanaries(in: status) {
            for (site, shown) in shownSites { site.checkPromotion(of: list, shown, at: office) }
            world.note(.canaryPassed, list.name)
            office.promote(list.name)
        }
    }

    /// Runs until nothing has happened for so long that every window has been open.
    /// - Parameter isDone: can end the wait after one quiet round.
    private mutating func settle(until isDone: (FleetStatus) -> Bool = { _ in false }) {
        var quietRounds = 0
        for _ in 0..<30 {
            let before = world.activity
            runRound()
            quietRounds = world.activity == before ? quietRounds + 1 : 0
            if quietRounds >= (isDone(status) ? 1 : 3) { return }
        }
        world.expect(.convergence, false, "the fleet does not settle")
    }

    private func checkSettledSites() {
        let lists = fleet.office.lists
        for (site, shown) in shownSites {
            let obtainable = lists.filter {
                fleet.isObtainable($0.namedContent.builds) && site.canObtainActiveRevisions(of: $0.name)
            }
            site.checkProfileAndLists(lists, shown: shown)
            site.checkActiveReleases(shown: shown)
            for node in site.nodes where node.isIdle { node.checkTagOwners(isSettled: true) }
            site.checkAgreement(on: obtainable)
            if obtainable.count == lists.count { site.checkDirectPulls(of: lists) }
            site.checkProgramsHaveRun(obtainable)
        }
    }

    private func checkConvergence() {
        // A seed that has used up the numbers of builds may have none left for a fix.
        guard fleet.office.lists.allSatisfy({ ($0.content.builds & fleet.registry.broken).isEmpty }) else {
            return
        }
        for (site, shown) in shownSites {
            world.expect(
                .convergence, shown.state == .ok,
                "\(site.name) stays \(shown.state): \(shown.problems.map(\.problem))")
            for (name, progress) in shown.rollouts.sorted(by: { $0.key < $1.key }) {
                world.expect(
                    .convergence, progress.state == .complete,
                    "\(name) stays \(progress.label) at \(site.name): \(progress.detail ?? "")")
            }
            site.checkNamedWinners(fleet.office.lists)
        }
    }
}

extension SimulatedNode {
    fileprivate mutating func checkAfterRound(hasChanged: Bool) {
        checkAfterStep()
        if hasChanged { checkRollbackAtSite() }
        if isIdle { checkTagOwners(isSettled: false) }
    }
}

extension SimulatedWorld {
    fileprivate func see(_ state: RolloutProgress.State) {
        let events: [RolloutProgress.State: SimulatedEvent] = [
            .failed: .shownFailed, .rolledBack: .shownRolledBack, .pending: .shownPending,
            .fetching: .shownFetching, .waiting: .shownWaiting, .complete: .shownComplete,
        ]
        if let event = events[state], !self.events.contains(event) { note(event) }
    }
}

extension FleetStatus {
    fileprivate var isComplete: Bool { rollouts.allSatisfy { $0.complete == $0.sites } }
}
