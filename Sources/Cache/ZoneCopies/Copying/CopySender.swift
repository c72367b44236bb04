internal import ChunkStore
internal import CopyPlacement
internal import Gossip
internal import Logging
internal import OCI
internal import PeerExchange
internal import PullThrough
internal import Support
internal import Synchronization

/// Finds out which of some items have too few copies, and offers them to neighbors until they have enough.
struct CopySender: Sendable {
    /// What remains to be done after offering.
    struct Remainder: Sendable {
        /// The items that still lack a copy, and that another attempt may place.
        var unplaced: [ReferenceName] = []
        /// When that attempt is due, for replacements.
        var retry: ContinuousClock.Instant?
        /// The items that only a rollout or `[keep]` has fetched.
        var deferred: [ReferenceName] = []
        /// A neighbor that took any of the items.
        var taker: NodeID?
        /// The sizes of the blobs in use that no neighbor has room for.
        var lackingRoom: [Digest: Int64] = [:]

        fileprivate mutating func note(_ entry: CopyLedger.Entry?) {
            if let entry, entry.isRepeated { retry = min(retry ?? entry.retry, entry.retry) }
        }
    }

    /// An item with the neighbors that may still be asked to take it.
    struct Placement: Sendable {
        var item: CopyOffer.Item
        var missing: Int
        /// The neighbors that have another value under the name. They are asked first, and all of them.
        var outdated: [Neighbor]
        var holders: Set<NodeID>
        var targets: [Neighbor] = []
        var mayRecover = false
        /// Whether a neighbor would have taken it with more space.
        var lacksRoom = false

        /// Whether the item shows that the zone is too small for its content in use.
        var showsShortage: Bool {
            missing > 0 && lacksRoom && !mayRecover && ValueRule.isInUse(item.knownUse, at: 0)
        }

        mutating func takeNext() -> [Neighbor] {
            if !outdated.isEmpty { return exchange(&outdated, with: []) }
            defer { targets = Array(targets.dropFirst(max(missing, 0))) }
            return Array(targets.prefix(max(missing, 0)))
        }

        mutating func note(_ outcome: CopyOutcome, from neighbor: Neighbor) {
            // An outdated value needs no further copies.
            if outcome == .superseded { missing = 0 } else if outcome.counts { missing -= 1 }
            if outcome == .failed { mayRecover = true }
            if outcome == .noRoom, neighbor.room?.ranksByValue == true { lacksRoom = true }
        }
    }

    /// An offer ends after this many bytes, so that a scan does not keep new content waiting.
    private static let batchBytes: Int64 = 64 << 20
    /// The rate in bytes per second below which a receiver counts as stuck.
    private static let slowestRate: Int64 = 100_000

    let context: CopyContext

    // MARK: planning

    /// Returns the items that lack a copy or have outdated ones. Reads only the inventories.
    func shortfall(of references: [Reference], for reason: CopyOffer.Reason) async -> [Placement] {
        guard let intake = context.host.intake() else { return [] }
        let (view, receivers) = (context.view, context.receivers)
        let references = references.filter {
            $0.verified != .unverified && view.names.kind(of: $0.name) != .own
        }
        let holders = await view.holders(of: references)
        let named = await holdersOfAnyValue(of: references)
        return references.indices.compactMap { index in
            let (reference, nodes) = (references[index], Set(holders[index].map(\.member.node)))
            let missing =
                reason == .urgent
                ? (nodes.isEmpty ? 1 : 0) : view.rule.missingCopies(besideHolders: nodes.count)
            let outdated = receivers.filter {
                named[index]?.contains($0.member.node) == true && !nodes.contains($0.member.node)
            }
            guard missing > 0 || !outdated.isEmpty, intake.kind(of: reference.name) != nil,
                !context.isWithdrawn(reference.name),
                reference.access == .public || !context.store.isHosted(reference.digest)
            else { return nil }
            return Placement(
                item: CopyOffer.Item(reference, idle: .zero), missing: missing, outdated: outdated,
                holders: nodes)
        }
    }

    /// Returns, by index, the members that have any answer for a mutable name, including "not found".
    private func holdersOfAnyValue(of references: [Reference]) async -> [Int: [NodeID]] {
        var names: [(index: Int, name: ReferenceName)] = []
        for (index, name) in references.map(\.name).enumerated()
        where context.view.names.kind(of: name) == .mutable {
            let other = NegativeEntryNames.subject(of: name) ?? NegativeEntryNames.entry(for: name)
            for case let name? in [name, other] { names.append((index, name)) }
        }
        var holders: [Int: [NodeID]] = [:]
        for page in names.batches(of: 200) {
            let nodes = await context.network.gossip.holders(of: page.map { context.id(of: $0.name) })
            for (entry, nodes) in zip(page, nodes) { holders[entry.index, default: []] += nodes }
        }
        return holders
    }

    /// Adds the items' ages, and removes those that are about to expire or that no client has pulled.
    /// - Parameter isDeferred: whether an item was held by a rollout or `[keep]` before.
    private func wanted(
        _ placements: [Placement], _ isDeferred: (ReferenceName) -> Bool, _ remainder: inout Remainder
    ) async throws -> [Placement] {
        var (wanted, held): ([Placement], Set<Digest>?) = ([], nil)
        let uses = try await context.store.uses(of: placements.map(\.item.reference.name))
        for case (var placement, let use?) in zip(placements, uses) {
            let reference = placement.item.reference
            if context.store.isExpired(reference.name, idle: use.idle) { continue }
            if !use.wasRead, !context.coordinator.copyHints.wasRequested(reference.name) {
                if isDeferred(reference.name) { continue }
                if held == nil { held = try await context.host.heldBlobs() }
                if held?.contains(reference.digest) == true {
                    remainder.deferred.append(reference.name)
                    continue
                }
            }
            placement.item.idle = use.idle
            wanted.append(placement)
        }
        return wanted
    }

    /// Orders the neighbors for each item. Those that have its blob come first, because a name costs them nothing.
    private func addTargets(
        to placements: inout [Placement], for reason: CopyOffer.Reason, _ remainder: inout Remainder
    ) async {
        let (view, receivers) = (context.view, context.receivers)
        let withBlob = await view.holders(ofBlobs: placements.map(\.item.reference.digest))
        let uses = try? await context.store.uses(ofBlobs: placements.map(\.item.reference.digest))
        let values = view.values()
        for index in placements.indices {
            var placement = placements[index]
            // Content that the store could not take is being pulled now.
            placement.item.use = uses?[index] ?? ContentUse(last: 0)
            let reference = placement.item.reference
            let open = receivers.filter { neighbor in
                guard !placement.holders.contains(neighbor.member.node),
                    reference.access == .public || neighbor.member.roles.contains(.private)
                else { return false }
                let key = key(placement.item, neighbor)
                guard
                    let entry = context.ledger.withLock({
                        $0.standingOutcome(of: key, for: reason, now: context.clock.now)
                    })
                else { return true }
                // The inventory shows that a copy which the neighbor once stored is gone.
                if entry.outcome != .stored { placement.note(entry.outcome, from: neighbor) }
                remainder.note(entry)
                return false
            }
            let outdated = Set(placement.outdated.map(\.member.node))
            placement.outdated = open.filter { outdated.contains($0.member.node) }
            let (item, near) = (view.item(of: reference.digest), Set(withBlob[index].map(\.member.node)))
            let others = open.filter { !outdated.contains($0.member.node) }
            let candidates = others.filter { !near.contains($0.member.node) }.compactMap { neighbor in
                neighbor.room.map { CopyRule.Candidate(profile: neighbor.profile, room: $0) }
            }
            let standing = CopyOffer.standing(ofSize: reference.size, for: reason, in: context.store)
            let ranked = view.rule.targets(
                for: Self.group(of: reference.name), size: reference.size,
                value: values.value(of: placement.item.knownUse, as: standing, at: 0), by: values,
                isNew: reason != .replacement, among: candidates)
            placement.lacksRoom =
                placement.lacksRoom
                || candidates.contains { $0.room.ranksByValue && !ranked.contains($0.profile) }
            placement.targets =
                others.filter { near.contains($0.member.node) }.sorted {
                    $0.profile.outranks($1.profile, for: item)
                }
                + ranked.compactMap { profile in others.first { $0.profile.tag == profile.tag } }
            placements[index] = placement
        }
    }

    /// Returns the key of a name's repository or module, whose content is placed together.
    private static func group(of name: ReferenceName) -> UInt64 {
        let stem =
            RepositoryKey(name.text).map { String($0.repository) } ?? String(name.text.prefix { $0 != "@" })
        return Digest(of: stem.utf8).bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }

    /// The ledger's key. A restart, new roles or a new use may change the neighbor's answer.
    private func key(_ item: CopyOffer.Item, _ neighbor: Neighbor) -> Int {
        var hasher = Hasher()
        hasher.combine(item.reference.name)
        hasher.combine(item.reference.digest)
        hasher.combine(ValueRule.isInUse(item.knownUse, at: 0))
        hasher.combine(neighbor.member.node)
        hasher.combine(neighbor.member.incarnation)
        hasher.combine(neighbor.member.roles)
        hasher.combine(context.network.gossip.roles)
        return hasher.finalize()
    }

    // MARK: offering

    /// Offers the items to one neighbor after another.
    /// - Throws: the store's error.
    func place(
        _ shortfall: [Placement], for reason: CopyOffer.Reason,
        isDeferred: (ReferenceName) -> Bool = { _ in false }
    ) async throws -> Remainder {
        var remainder = Remainder()
        guard !shortfall.isEmpty else { return remainder }
        var placements = shortfall
        await addTargets(to: &placements, for: reason, &remainder)
        placements.removeAll { $0.targets.isEmpty && $0.outdated.isEmpty && !$0.showsShortage }
        if reason != .urgent, !placements.isEmpty {
            placements = try await wanted(placements, isDeferred, &remainder)
        }
        while !Task.isCancelled {
            var round: [Neighbor: [Int]] = [:]
            for index in placements.indices {
                for neighbor in placements[index].takeNext() { round[neighbor, default: []].append(index) }
            }
            if round.isEmpty { break }
            let (offers, items) = (Array(round), placements.map(\.item))
            let results = try await offers.concurrentMap(atOnce: 4) { neighbor, indices in
                await offer(indices.map { items[$0] }, to: neighbor, for: reason)
            }
            for ((neighbor, indices), outcomes) in zip(offers, results) {
                for (index, outcome) in zip(indices, outcomes) {
                    placements[index].note(outcome, from: neighbor)
                    if outcome.counts { remainder.taker = neighbor.member.node }
                    let key = key(items[index], neighbor)
                    remainder.note(
                        context.ledger.withLock {
                            $0.note(outcome, of: key, for: reason, now: context.clock.now)
                        })
                    // A neighbor that failed to take over a name still has the old value.
                    if outcome == .arriving || outcome == .failed && placements[index].missing <= 0 {
                        remainder.unplaced.append(items[index].reference.name)
                    }
                }
            }
        }
        for reference in placements.filter(\.showsShortage).map(\.item.reference) {
            remainder.lackingRoom[reference.digest] = reference.size
        }
        remainder.unplaced += placements.filter { $0.missing > 0 && $0.mayRecover }.map(\.item.reference.name)
        return remainder
    }

    /// Offers items to one neighbor in batches. Without items, it sends only the tree heads.
    @discardableResult
    func offer(_ items: [CopyOffer.Item], to neighbor: Neighbor, for reason: CopyOffer.Reason) async
        -> [CopyOutcome]
    {
        var (outcomes, rest): ([CopyOutcome], ArraySlice<CopyOffer.Item>) = ([], items[...])
        repeat {
            var bytes: Int64 = 0
            let batch = rest.prefix(CopyOffer.itemLimit).prefix { item in
                defer { bytes += item.reference.size }
                return bytes < Self.batchBytes
            }
            rest = rest.dropFirst(batch.count)
            let heads = context.host.intake()?.treeHeads(
                includingPrivate: neighbor.member.roles.contains(.private))
            let offer = CopyOffer(
                id: .random(in: 0 ... .max), reason: reason,
                heads: Array(heads?.prefix(CopyOffer.headLimit) ?? []),
                items: Array(batch))
            if offer.heads.isEmpty, offer.items.isEmpty { break }
            let node = neighbor.member.node
            let result = await context.network.services.copyTraffic.sending(to: node) {
                await send(offer, to: node)
            }
            guard let result, result.outcomes.count == batch.count else { break }
            context.view.noteRoom(result.room, at: node)
            for (item, outcome) in zip(batch, result.outcomes) where outcome == .stored {
                context.coordinator.metrics.copiesSent.add()
                context.coordinator.metrics.copyBytesSent.add(Int(item.reference.size))
            }
            outcomes += result.outcomes
        } while !rest.isEmpty
        return outcomes + repeatElement(.failed, count: items.count - outcomes.count)
    }

    private func send(_ offer: CopyOffer, to node: NodeID) async -> CopyResult? {
        context.coordinator.metrics.copyOffers.add()
        let bytes = offer.items.reduce(0) { $0 + $1.reference.size }
        let deadline = context.clock.now + .seconds(300 + bytes / Self.slowestRate)
        var request = CopyRequest.offer(offer, isBusy: context.isBusy)
        while !Task.isCancelled, offer.reason == .urgent || context.clock.now < deadline {
            let start = context.clock.now
            let reply = await context.network.call(
                .copies, request.encoded, at: node, within: .small(.seconds(6)))
            guard case .ok(let bytes)? = reply else {
                context.logger.debug("peer \(node) took no copies: \(reply.map { "\($0)" } ?? "no response")")
                return nil
            }
            guard bytes.isEmpty else { return try? CopyResult(parsing: bytes) }
            try? await context.clock.sleep(until: start + .milliseconds(200), tolerance: nil)
            request = .poll(id: offer.id, isBusy: context.isBusy)
        }
        return nil
    }

    /// Tells the neighbors not to replace the copies of removed names.
    func withdraw(_ names: [ReferenceName]) async {
        let batches = names.map { context.id(of: $0).rawValue }.batches(of: CopyRequest.withdrawalLimit)
        _ = try? await context.receivers.map(\.member.node).concurrentMap(atOnce: 8) { node in
            for ids in batches {
                let request = CopyRequest.withdrawal(Array(ids)).encoded
                _ = await context.network.call(.copies, request, at: node, within: .small(.seconds(3)))
            }
        }
    }
}
