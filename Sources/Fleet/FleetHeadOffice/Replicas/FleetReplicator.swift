import FleetModel
import FleetPlan
import FleetProblems
import FleetSite
import Gossip
import HTTPFront
import Logging
import PeerExchange
import Problems
import Support
import Upstream

/// Replicates the inventory and the rollouts among the nodes of a head office (docs/fleet/sites.md).
/// Each node polls the summaries of the others and pulls the parts that are newer than its own.
actor FleetReplicator: InventoryReplicator {
    static let path = "/api/v1/fleet/replica"
    static let problemSource = ProblemSource.site("head office nodes")
    private static let inventoryQuery = "part=inventory&merges=fields"
    private static let byteLimit = 256 << 20
    private static let changeTimeout = Duration.seconds(120)
    private static let joinTimeout = Duration.seconds(5)

    /// Changes with this node's configuration.
    nonisolated let configuration = Watched(UInt32.random(in: 0...UInt32.max))
    /// The same for the peers that are synchronized, and that pull the presence of sites.
    nonisolated let peerConfigurations = Watched<[NodeID: UInt32]>([:])
    private let publisher: RolloutPublisher
    private let releases: SiteReleaseStore
    private let office: Watched<HeadOffice>
    private let logger: Logger
    /// The last URL that each peer has announced, by key.
    private nonisolated let urls: Watched<[String: String]>
    private let urlFile: StateFile
    private nonisolated let changing = AsyncMutex()
    private let pulling = AsyncMutex()
    private nonisolated let isChanging = Watched(false)
    /// The peers whose last pull succeeded.
    private var synchronized: Set<NodeID> = []
    /// The peers whose last summary took too long. A change does not wait for them a second time.
    private var timedOut: Set<NodeID> = []
    /// When the presence of sites was last requested from each peer.
    private var presencePulls: [NodeID: ContinuousClock.Instant] = [:]
    private var reportPulls: [NodeID: ContinuousClock.Instant] = [:]
    private var failures: [NodeID: Problem] = [:]
    private var failoverObstacles: [NodeID: Problem] = [:]
    private var differences: [NodeID: String] = [:]
    private var mergedInventories: [NodeID: String] = [:]
    /// Counts the notices of a change from all peers.
    private var notices = 0
    /// For each peer, the value of `notices` at the start of the last pull that a notice has caused.
    private var pulledNotices: [NodeID: Int] = [:]
    /// A peer that has an inventory. A node without one learns from its request that it belongs to a head office.
    private var lastCaller: NodeID?
    /// The last response to each peer that takes several requests to read.
    private var largeResponses: [NodeID: [UInt8]] = [:]

    /// Blocks.
    init(
        directory: String, publisher: RolloutPublisher, releases: SiteReleaseStore,
        office: Watched<HeadOffice>, logger: Logger
    ) {
        self.releases = releases
        self.publisher = publisher
        self.office = office
        self.logger = logger
        urlFile = StateFile("\(directory)/replicas.json")
        // The peers announce their URLs again if the file is corrupt.
        urls = Watched((try? urlFile.read([String: String].self)) ?? [:])
    }

    private nonisolated var environment: FleetEnvironment { publisher.environment }
    private var node: NodeID { environment.node.key.id }
    private var table: Watched<FleetTable> { publisher.table }
    private var clock: any MonotonicClock { environment.clock.monotonic }

    /// The URLs of the head office's other nodes, to which enrolled sites can fail over.
    nonisolated var peerURLs: [String] {
        urls.value.isEmpty ? [] : environment.headOfficePeers.compactMap { urls.value["\($0.node)"] }
    }

    /// Only one of the connected nodes runs scheduled refreshes, because their caches may resolve a tag differently.
    var runsRefreshes: Bool { synchronized.allSatisfy { node.bytes.lexicographicallyPrecedes($0.bytes) } }

    /// The most important problem with each peer.
    var problems: [Problem] {
        let reachable = reachablePeers
        return environment.headOfficePeers.compactMap { peer in
            let name = peer.name ?? "\(peer.node)"
            guard reachable.contains(peer.node) else {
                return Problem(.headOfficeNodeUnreachable, subject: name)
            }
            return failures[peer.node] ?? failoverObstacles[peer.node]
                ?? differences[peer.node].map {
                    Problem(.headOfficeSettingsDiffer, subject: name, ["settings": $0])
                }
        }
    }

    private func name(of peer: NodeID) -> String {
        environment.headOfficePeers.first { $0.node == peer }?.name ?? "\(peer)"
    }

    /// Makes all sites of the head office report again.
    nonisolated func changeConfiguration() { configuration.update { $0 = .random(in: 0...UInt32.max) } }

    private var reachablePeers: [NodeID] {
        if office.value.inventory.isEmpty { return lastCaller.map { [$0] } ?? [] }
        return environment.headOfficePeers.filter(\.isUp).map(\.node)
    }

    func run() async {
        await PeriodicTask.run(every: .seconds(1), clock: clock) {
            _ = await pullFromAll()
            // This logs a failed pull, even if nobody reads the registry.
            if !failures.isEmpty { logger.problems.set(problems, for: Self.problemSource) }
        }
    }

    // MARK: changes

    /// Runs a change of a rollout, and adds a note for each peer that has not stored it.
    nonisolated func change(_ body: () async throws -> RolloutChange) async throws -> RolloutChange {
        var change = try await exclusively(body)
        change.notes += InventoryCommit.notes(notReplicatedTo: await push())
        return change
    }

    func push() async -> [String] {
        var missing: [String] = []
        for peer in environment.headOfficePeers {
            guard reachablePeers.contains(peer.node), !timedOut.contains(peer.node),
                (try? await get("part=changed", from: peer.node)) != nil
            else {
                missing.append(peer.name ?? "\(peer.node)")
                continue
            }
            // A peer of release 0.4.0 does not say which version it has changed, so the one that it has now is recorded.
            if peerConfigurations.value[peer.node] == nil { try? await mergeInventory(of: peer.node) }
        }
        return missing
    }

    func pushBriefly() async {
        guard !reachablePeers.isEmpty else { return }
        await withTaskGroup(of: Void.self) { [clock] group in
            group.addTask { _ = await self.push() }
            group.addTask { try? await clock.sleep(until: clock.now + Self.joinTimeout, tolerance: nil) }
            await group.next()
            group.cancelAll()
        }
    }

    nonisolated func exclusively<Result: Sendable>(_ body: () async throws -> Result) async throws -> Result {
        try await changing.locked {
            defer { isChanging.update { $0 = false } }
            try await waitForIdlePeers()
            return try await body()
        }
    }

    /// A node sets its flag before it reads those of its peers, so of two nodes at least one sees the other's and retries.
    private func waitForIdlePeers() async throws {
        let deadline = clock.now + Self.changeTimeout
        while clock.now < deadline {
            isChanging.update { $0 = true }
            if await pullFromAll() { return }
            isChanging.update { $0 = false }
            try await clock.sleep(until: clock.now + .milliseconds(Int.random(in: 20...400)), tolerance: nil)
        }
        throw CommandFailure(
            .unavailable, "another head office node is still changing a rollout or a site; try again later")
    }

    // MARK: pulling

    /// - Returns: false if a peer is changing a rollout or the inventory.
    private func pullFromAll() async -> Bool {
        let peers = reachablePeers
        synchronized.formIntersection(peers)
        // A change wakes every site, so one failed pull must not cause it.
        let recent = peers.filter { peer in presencePulls[peer].map { clock.now - $0 < .seconds(30) } ?? false
        }
        peerConfigurations.update { $0 = $0.filter { recent.contains($0.key) } }
        var isIdle = true
        for peer in peers {
            do {
                let summary = try await summary(of: peer)
                if summary.changing { isIdle = false }
                try await pulling.locked { @Sendable in try await self.pull(summary, from: peer) }
                failures[peer] = nil
            } catch {
                if Task.isCancelled { return false }
                let isUnsupported = (error as? Uplink.Refusal).map { $0.kind != .unavailable } ?? false
                failures[peer] =
                    isUnsupported
                    ? Problem(.headOfficeNodeIncompatible, subject: name(of: peer))
                    : Problem(.headOfficeReplicationFailed, subject: name(of: peer), ["reason": "\(error)"])
                synchronized.remove(peer)
                lastCaller = nil
            }
        }
        return isIdle
    }

    private func summary(of peer: NodeID) async throws -> ReplicaSummary {
        let start = clock.now
        do {
            let bytes = try await get("part=summary", from: peer)
            timedOut.remove(peer)
            return try JSONCoding.decode(ReplicaSummary.self, from: bytes)
        } catch {
            if clock.now - start > Self.joinTimeout { timedOut.insert(peer) }
            throw error
        }
    }

    private func mergeInventory(of peer: NodeID) async throws {
        try await pulling.locked { @Sendable in
            try await self.office.value.inventory.merge(try await self.get(Self.inventoryQuery, from: peer))
        }
    }

    /// One pull covers all notices that have arrived before it, such as those of concurrent joins.
    private func pull(notice: Int, from peer: NodeID) async throws {
        guard notice > pulledNotices[peer] ?? 0 else { return }
        let latest = notices
        try await pull(try await summary(of: peer), from: peer)
        pulledNotices[peer] = latest
    }

    private func pull(_ summary: ReplicaSummary, from peer: NodeID) async throws {
        let inventory = office.value.inventory
        if summary.inventory != mergedInventories[peer],
            summary.inventory != Base64URL.encode(inventory.digest)
        {
            try await inventory.merge(try await get(Self.inventoryQuery, from: peer))
            mergedInventories[peer] = summary.inventory
        }
        let ownOffer = try await office.value.failoverOffer()
        failoverObstacles[peer] = summary.failover.obstacle(for: ownOffer, name: name(of: peer))
        differences[peer] = ownOffer.settings?.differences(from: summary.failover.settings)
        let url = failoverObstacles[peer] == nil ? summary.failover.url : nil
        if urls.value["\(peer)"] != url {
            urls.update { $0["\(peer)"] = url }
            try await urlFile.save(json: urls.value)
        }
        // Without the reports of all canaries, this node could promote a candidate too early.
        if !synchronized.contains(peer) { try await pullReports(from: peer) }
        if summary.configuration != nil { try await pullPresence(from: peer) }
        let own = await publisher.versions
        var failure: (any Error)?
        for (name, version) in summary.rollouts where own[name].map({ $0 < version }) ?? true {
            do {
                let bytes = try await get("part=rollout&name=\(name)", from: peer)
                try await publisher.merge(try JSONCoding.decode(RolloutReplica.self, from: bytes))
            } catch let error where !(error is PeerFailure) {
                failure = CommandFailure(.incomplete, "rollout \(name): \(error)")
            }
        }
        if let failure { throw failure }
        if let row = table.value.rows[peer] {
            // The peer was a site until now.
            try await office.value.protect([], except: [], for: row.signed)
            table.update { $0.remove(peer) }
        }
        synchronized.insert(peer)
        peerConfigurations.update { $0[peer] = summary.configuration }
    }

    /// Only new reports are forwarded, so those of sites that are offline now would be missing.
    private func pullReports(from peer: NodeID) async throws {
        var reports = try FleetTable(parsing: try await get("part=reports", from: peer))
        reportPulls[peer] = clock.now
        reports.remove(node)
        let sites = environment.inventory
        table.update { [reports] in $0.merge(reports, of: sites) }
        // A peer of release 0.6.0 keeps no records.
        if let records = try? await get("part=site-releases", from: peer) { try releases.merge(records) }
        guard reports.rows.values.contains(where: { $0.signed.report.clientNodes != nil }) else { return }
        // A peer of release 0.5.0 has no lists. The sites then send theirs when they fail over.
        guard let lists = try? await get("part=client-lists", from: peer) else { return }
        try table.update { table in Result { try table.clientLists.restore(lists) } }.get()
    }

    private func pullPresence(from peer: NodeID) async throws {
        let start = clock.now
        let period = presencePulls[peer].map { start - $0 } ?? .zero
        // The margin covers the time that a forwarded report takes, without which a poll is not counted.
        let bytes = try await get("part=presence&seconds=\(period.components.seconds + 4)", from: peer)
        presencePulls[peer] = start
        let now = environment.clock.milliseconds
        let hasAll = try table.update { table in Result { try table.merge(presence: bytes, now: now) } }.get()
        if !hasAll, reportPulls[peer].map({ clock.now - $0 > .seconds(60) }) ?? true {
            try await pullReports(from: peer)
        }
    }

    private func get(_ query: String, from peer: NodeID) async throws -> [UInt8] {
        // Without the nonce, the tunnel could answer with the response to an earlier, identical request.
        let bytes = try await Uplink.member(peer).get(
            "\(query)&nonce=\(UInt64.random(in: 0...UInt64.max))", at: Self.path, limit: Self.byteLimit,
            environment)
        let body = Array(bytes.dropFirst(32))
        guard bytes.starts(with: SHA256.hash(body)) else {
            throw WireError.malformed("the response is incomplete")
        }
        return body
    }

    // MARK: serving

    /// Returns a part of this node's state, after its SHA-256.
    /// - Parameter continues: whether the peer has already read the start of the response.
    func response(to query: String, from peer: NodeID, continues: Bool) async throws -> [UInt8] {
        if continues { return largeResponses[peer] ?? [] }
        lastCaller = peer
        let body = try await part(QueryFields(query), for: peer)
        let bytes = SHA256.hash(body) + body
        if bytes.count > PeerExchange.pieceLength { largeResponses[peer] = bytes }
        return bytes
    }

    /// Release 0.4.0 replaces whole records, so its own changes must be part of what it gets. One that it makes in
    /// the meantime has the time as its version, and survives only if this node's version is in the past.
    private func prepareInventory(forLegacyPeer peer: NodeID) async throws {
        try await mergeInventory(of: peer)
        for secondsLeft in stride(from: Int64(3), through: 0, by: -1) {
            let now = EnrollmentService.now
            guard office.value.inventory.read({ $0.hasUnconfirmedSite(versions: now...now + secondsLeft) })
            else { return }
            try await clock.sleep(until: clock.now + .seconds(1), tolerance: nil)
            try await mergeInventory(of: peer)
        }
    }

    private func part(_ fields: QueryFields, for peer: NodeID) async throws -> [UInt8] {
        let current = office.value
        if let failure = current.inventory.failure { throw CommandFailure(.unavailable, failure) }
        switch fields.values("part").first {
        case "summary":
            // The flag is read first, so that the versions include every change that has ended.
            let flag = isChanging.value
            return try JSONCoding.encode(
                ReplicaSummary(
                    inventory: Base64URL.encode(current.inventory.digest),
                    rollouts: await publisher.versions,
                    changing: flag, failover: try await current.failoverOffer(),
                    configuration: configuration.value))
        case "inventory":
            if fields.values("merges").isEmpty { try await prepareInventory(forLegacyPeer: peer) }
            return current.inventory.exported
        case "reports": return table.value.encoded
        case "site-releases": return releases.encoded
        case "client-lists": return table.value.clientLists.encoded
        case "presence":
            let seconds = fields.values("seconds").first.flatMap { UInt32($0) } ?? 0
            let now = environment.clock.milliseconds
            return table.value.presence(since: now - Int64(seconds) * 1000, now: now)
        case "rollout":
            return try JSONCoding.encode(try await publisher.replica(of: fields.values("name").first ?? ""))
        case "changed":
            notices += 1
            try await pulling.locked { @Sendable [notices] in try await self.pull(notice: notices, from: peer)
            }
            return []
        default: throw CommandFailure(.usage, "unknown part")
        }
    }
}
