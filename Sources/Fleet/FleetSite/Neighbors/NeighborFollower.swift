import FleetModel
import FleetPack
import FleetPlan
import Gossip
import Logging
import Problems
import Support

/// Takes the profile and the signed lists that the site's other nodes have and this one lacks, and merges their records and
/// those of the head office.
actor NeighborFollower {
    typealias Adoption = @Sendable (NeighborState.Profile) async throws -> Void

    private struct HeadOfficeOutage: Error, CustomStringConvertible { let description: String }

    private let exchange: NeighborExchange
    private let library: RolloutLibrary
    private let records: SiteRecords
    private let agent: SiteAgent
    private let environment: Watched<FleetEnvironment>
    private let logger: Logger
    private let lock = AsyncMutex()
    /// By rollout: the list that is not fetched again until its signer is trusted.
    private var untrusted: [String: (serial: UInt64, signer: NodeID)] = [:]
    /// By rollout: the last failure that was logged.
    private var failures: [String: String] = [:]

    init(
        _ exchange: NeighborExchange, library: RolloutLibrary, records: SiteRecords, agent: SiteAgent,
        _ environment: Watched<FleetEnvironment>, logger: Logger
    ) {
        self.exchange = exchange
        self.library = library
        self.records = records
        self.agent = agent
        self.environment = environment
        self.logger = logger
    }

    /// Runs until the task is cancelled.
    /// - Parameter adopt: saves and applies a neighbor's profile.
    func run(adopt: Adoption) async {
        var backoff = Backoff(initial: .milliseconds(500), maximum: .seconds(300))
        while !Task.isCancelled {
            let version = exchange.snapshot.value.version
            noteCutOffNeighbors()
            let hasProfile = await followProfile(adopt)
            let hasRollouts = await followRollouts()
            if hasProfile, hasRollouts { backoff.reset() }
            let timeout = hasProfile && hasRollouts ? nil : backoff.next()
            _ = try? await exchange.snapshot.wait(within: timeout, clock: environment.value.clock.monotonic) {
                $0.version != version
            }
        }
    }

    /// - Returns: false if something has failed, and is worth trying again.
    @discardableResult
    func followRollouts() async -> Bool {
        await lock.locked { @Sendable in
            let hasLists = await self.followLists()
            let hasRollbacks = await self.followRollbacks()
            return hasLists && hasRollbacks
        }
    }

    private func noteCutOffNeighbors() {
        let snapshot = exchange.snapshot.value
        let cutOff = snapshot.neighbors.filter { snapshot.own.state.replaces(asReplica: $0.state) }
        agent.cutOffNeighbors.update { $0 = Set(cutOff.map(\.member.node)) }
    }

    // MARK: the profile

    private func followProfile(_ adopt: Adoption) async -> Bool {
        let snapshot = exchange.snapshot.value
        // Two neighbors can differ for a moment, and this node must not go back and forth between them.
        guard let source = snapshot.neighbors.first(where: { $0.state.isConnected == true }),
            let profile = snapshot.own.state.newerProfile(of: source.state)
        else { return true }
        defer { exchange.refresh() }
        return await attempt("the site's profile") { try await adopt(profile) }
    }

    // MARK: lists

    private func followLists() async -> Bool {
        guard !environment.value.trustedSigners.isEmpty else { return true }
        // A new machine's first reply decides which rollouts ignore their windows, unless no reply can arrive.
        guard records.initialRollouts.value != nil || exchange.snapshot.value.own.state.isConnected == false
        else { return true }
        var isDone = true
        for (member, state) in exchange.snapshot.value.neighbors {
            exchange.refresh()
            let names = exchange.snapshot.value.own.state.newerLists(of: state)
            guard !names.isEmpty else { continue }
            await agent.noteOffers(Set(names.filter { state.rollouts[$0]?.standing != nil }))
            for name in names where !isUntrusted(state.rollouts[name], of: name) {
                let isFetched = await attempt("the list of rollout \(name)") {
                    try await fetchList(name, from: member.node)
                }
                isDone = isDone && isFetched
            }
        }
        return isDone
    }

    private func isUntrusted(_ entry: NeighborState.Entry?, of name: String) -> Bool {
        guard let known = untrusted[name], known.serial == entry?.serial else { return false }
        return !environment.value.trusts(known.signer)
    }

    private func fetchList(_ name: String, from node: NodeID) async throws {
        let bytes = try await Uplink.member(node).get(
            "\(CompressedList.queryField)=1&rollout=\(name)", limit: SignedRollout.byteLimit,
            environment.value)
        let signed = try SignedRollout(
            parsing: try await CompressedList.decompress(bytes, limit: SignedRollout.byteLimit))
        if untrusted.count >= NeighborState.rolloutLimit { untrusted = [:] }
        untrusted[name] = (signed.rollout.serial, signed.signer)
        try check(signed, of: name)
        untrusted[name] = nil
        // The list may have arrived from the head office in the meantime.
        guard signed.rollout.serial > library.lists.value[name]?.rollout.serial ?? 0 else { return }
        try await library.add(signed)
    }

    private func check(_ signed: SignedRollout, of name: String) throws {
        guard signed.rollout.name == name else { throw WireError.malformed("the list has another name") }
        guard environment.value.trusts(signed.signer) else {
            throw RolloutLibrary.Refusal(
                description:
                    "the signer is not trusted: set fleet.trusted_keys = [\"\(signed.signer)\"] on this node")
        }
    }

    // MARK: rollbacks

    private func followRollbacks() async -> Bool {
        for (member, state) in exchange.snapshot.value.neighbors where member.isTrusted {
            agent.runs.note(state.rollouts.compactMapValues(\.runs), ofNeighbor: member.node)
        }
        var isDone = true
        var failed: [String: MergeFailure] = [:]
        for (name, list) in library.lists.value where list.signer != environment.value.node.key.id {
            guard !exchange.snapshot.value.entries(of: name).isEmpty else {
                agent.leadingRevisions.update { $0[name] = nil }
                continue
            }
            let isMerged = await attempt("the active revision of \(name)") {
                do {
                    try await merge(name)
                    try await catchUp(on: list.rollout)
                } catch {
                    // A new machine has nothing to serve without the link, so it waits for the head office.
                    failed[name] =
                        error is HeadOfficeOutage && agent.record(of: name) == nil ? .awaitsLink : .final
                    throw error
                }
            }
            isDone = isDone && isMerged
        }
        agent.mergeFailures.update { [failed] in $0 = failed }
        exchange.refresh()
        return isDone
    }

    private func merge(_ name: String) async throws {
        var fetched: [Rollout] = []
        while true {
            let entries = exchange.snapshot.value.entries(of: name)
            guard let missing = try await agent.agree(on: name, with: entries, fetched: fetched) else {
                return
            }
            fetched.append(try await fetchRevision(missing, of: name))
        }
    }

    /// Lets the rollout's worker install the revision that this node has missed, whatever the window says.
    private func catchUp(on list: Rollout) async throws {
        let name = list.name
        let id = SiteAgreement(
            list, installed: agent.record(of: name), site: environment.value.site,
            neighbors: exchange.snapshot.value.entries(of: name)
        ).leadingRevision
        guard id != agent.leadingRevisions.value[name]?.id else { return }
        agent.leadingRevisions.update { $0[name] = nil }
        guard let id else { return }
        let revision = try await fetchRevision(id, of: name)
        agent.leadingRevisions.update { $0[name] = revision }
        agent.wake()
    }

    /// A record can only name revisions that the head office has signed for this site.
    private func fetchRevision(_ id: UInt64, of name: String) async throws -> Rollout {
        if let revision = await library.list(of: name, withRevision: id)?.revision(withID: id) {
            return revision
        }
        let snapshot = exchange.snapshot.value
        let neighbors = snapshot.neighbors.filter { $0.state.rollouts[name] != nil }
        let sources =
            neighbors.map { Uplink.neighbor($0.member.node) }
            + snapshot.kept.filter { $1[name] != nil }.keys
        var failure: any Error = WireError.malformed("no neighbor has answered")
        for source in sources {
            // A rollback on this node waits for the merge, so it must not wait for a dead link.
            if !source.isNeighbor,
                let outage = environment.value.node.linkChannel.status.value.contacts[source]?.outage
            {
                failure = HeadOfficeOutage(description: outage)
                continue
            }
            do {
                let bytes = try await source.get(
                    "rollout=\(name)&id=\(id)", limit: SignedRollout.byteLimit, environment.value)
                let signed = try SignedRollout(parsing: bytes)
                try check(signed, of: name)
                guard let revision = signed.revision(withID: id), revision.targets(environment.value.site)
                else {
                    throw WireError.malformed("the list has no such revision for this site")
                }
                await library.keep(signed, forRevision: id)
                return revision
            } catch {
                let isOutage = !source.isNeighbor && Self.isOutage(error)
                failure = isOutage ? HeadOfficeOutage(description: "\(error)") : error
            }
        }
        throw failure
    }

    /// A head office responds with 404 for a revision that it no longer knows.
    private static func isOutage(_ error: any Error) -> Bool {
        Uplink.isLinkFailure(error) && (error as? Uplink.Refusal)?.kind != .unsupported
    }

    /// Logs a failure once, and returns whether `work` has succeeded.
    private func attempt(_ subject: String, _ work: () async throws -> Void) async -> Bool {
        do {
            try await work()
            failures[subject] = nil
            return true
        } catch {
            if failures.count >= NeighborState.rolloutLimit { failures = [:] }
            if !Task.isCancelled, failures.updateValue("\(error)", forKey: subject) != "\(error)" {
                logger.warning(
                    "failed to take \(subject) from the site's other nodes or the head office: \(error)")
            }
            return false
        }
    }
}
