import FleetModel
import FleetPlan
import Logging
import Support

/// Keeps the nodes of a site on the same revision, with the link up or down (docs/fleet/reference/rollouts.md, "Nodes of a site").
final class NeighborService: Sendable {
    /// How long `rollout rollback` waits for the other nodes.
    private static let followTimeout = Duration.seconds(10)

    let exchange: NeighborExchange
    let relay: NeighborRelay
    let responder: NeighborResponder
    private let follower: NeighborFollower
    private let agent: SiteAgent
    private let environment: Watched<FleetEnvironment>
    private let logger: Logger

    init(
        library: RolloutLibrary, records: SiteRecords, agent: SiteAgent,
        _ environment: Watched<FleetEnvironment>,
        logger: Logger
    ) {
        self.agent = agent
        self.environment = environment
        self.logger = logger
        relay = NeighborRelay(environment)
        exchange = NeighborExchange(environment) { [relay] in
            var state = NeighborState()
            state.isConnected = relay.isConnected
            state.profile = environment.value.sharedProfile
            state.rollouts = Self.entries(library, records, agent, environment.value)
            return state
        }
        agent.others.update { [snapshot = exchange.snapshot] in
            $0.entries = { snapshot.value.entries(of: $0) }
            $0.requestMerge = { snapshot.update { $0.version += 1 } }
        }
        follower = NeighborFollower(
            exchange, library: library, records: records, agent: agent, environment, logger: logger)
        responder = NeighborResponder(
            exchange: exchange, relay: relay, library: library, environment: environment)
    }

    private static func entries(
        _ library: RolloutLibrary, _ records: SiteRecords, _ agent: SiteAgent, _ environment: FleetEnvironment
    ) -> [String: NeighborState.Entry] {
        func rank(_ list: Rollout) -> (Int, UInt64, String) { (list.removed ? 0 : 1, list.serial, list.name) }
        let lists = library.lists.value.values.sorted { rank($0.rollout) > rank($1.rollout) }
        var entries: [String: NeighborState.Entry] = [:]
        for signed in lists.prefix(NeighborState.rolloutLimit) {
            let list = signed.rollout
            guard signed.signer != environment.node.key.id else {
                entries[list.name] = NeighborState.Entry(serial: list.serial, isTargeted: false)
                continue
            }
            let installed = records.records.value[list.name]
            entries[list.name] = NeighborState.Entry(
                list, installed: installed, site: environment.site,
                isServed: agent.settledRevision(of: list.name) == installed?.active.revision)
            let runs = agent.runs.sharedResults(of: list.name)
            entries[list.name]?.runs = runs.isEmpty ? nil : runs
        }
        return entries
    }

    /// The neighbor through which this node has to report, if any.
    var uplink: Uplink? { relay.uplink(among: exchange.snapshot.value) }

    /// Runs until the task is cancelled.
    /// - Parameter adopt: saves and applies a neighbor's profile.
    func run(adopt: @escaping NeighborFollower.Adoption) async {
        guard environment.value.node.cluster != nil else { return }
        await withDiscardingTaskGroup { group in
            group.addTask { await self.exchange.run() }
            group.addTask { await self.follower.run(adopt: adopt) }
            group.addTask {
                await NeighborProblems(
                    exchange: self.exchange, environment: self.environment, logger: self.logger
                )
                .run()
            }
            group.addTask { await self.wakeLinkForRelay() }
        }
    }

    /// Returns when the neighbors and the head office have answered or failed, and this node has activated what it had missed.
    func catchUp() async {
        let current = environment.value
        guard let cluster = current.node.cluster else { return }
        await cluster.waitForNeighbors()
        await cluster.gossip.waitForNeighbors()
        await exchange.askAll()
        if !Uplink.all(in: environment.value).isEmpty {
            _ = try? await current.node.linkChannel.status.wait { !$0.contacts.isEmpty }
        }
        await follower.followRollouts()
        _ = try? await agent.records.records.wait { [agent] records in
            agent.leadingRevisions.value.allSatisfy { name, leading in
                records[name].map { $0.active.id >= leading.id } ?? true
            }
        }
    }

    private func wakeLinkForRelay() async {
        var last = uplink
        while (try? await exchange.snapshot.wait(until: { relay.uplink(among: $0) != last })) != nil {
            last = uplink
            environment.value.node.linkChannel.wake()
        }
    }

    /// Rolls this node back, and waits until the neighbors that are up have followed.
    func rollBack(_ name: String, to revision: Int?) async throws -> SiteRollback {
        // The decision has to follow those of the neighbors.
        await exchange.askAll()
        await follower.followRollouts()
        let entries = exchange.snapshot.value.entries(of: name)
        var result = SiteRollback(try await agent.rollBack(name, to: revision, neighbors: entries))
        exchange.refresh()
        let current = environment.value
        let snapshot = try await exchange.snapshot.wait(
            within: Self.followTimeout, clock: current.clock.monotonic
        ) {
            SiteRollback.awaited(name, in: $0).isEmpty
        }
        let enrolled = current.sharedProfile?.nodes.filter { $0.key != "\(current.node.key.id)" }
        result.addNodes(for: name, in: snapshot, enrolled: enrolled)
        return result
    }
}
