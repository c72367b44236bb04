import CopyPlacement
import PullThrough
import ZoneCopies

/// Copying and eviction.
extension SimulatedZone {
    func size(of image: UInt64) -> Int64 { sizes[image] ?? 0 }

    func isAvailable(_ image: UInt64, to node: SimulatedNode) -> Bool {
        (neighbors(of: node) + [node]).contains { $0.images.contains(image) }
    }

    func store(_ image: UInt64, at node: SimulatedNode) {
        drop(image, at: node)
        node.images.append(image)
        node.used += size(of: image)
        givenUp.remove(image)
    }

    private func drop(_ image: UInt64, at node: SimulatedNode) {
        guard let index = node.images.firstIndex(of: image) else { return }
        node.images.remove(at: index)
        node.used -= size(of: image)
    }

    /// The neighbors whose inventories list the image, the highest-ranking first.
    private func holders(of image: UInt64, knownTo node: SimulatedNode) -> [SimulatedNode] {
        neighbors(of: node).filter { node.inventories[$0.profile.tag]?.contains(image) == true }
            .sorted { $0.profile.outranks($1.profile, for: image) }
    }

    private func standing(of image: UInt64, at node: SimulatedNode) -> CopyStanding {
        rule.standing(of: image, at: node.profile, holders: holders(of: image, knownTo: node).map(\.profile))
    }

    /// The node's duplicates up to a standing, in the order of eviction.
    private func duplicates(at node: SimulatedNode, upTo highest: CopyStanding) -> [UInt64] {
        let standings = node.images.map { standing(of: $0, at: node) }
        return CopyStanding.allCases.filter { $0 <= highest }.flatMap { tier in
            zip(node.images, standings).filter { $0.1 == tier }.map(\.0)
        }
    }

    func room(at node: SimulatedNode) -> CopyRoom {
        var room = CopyRoom(free: node.lowWatermark - node.used, surplus: 0, duplicate: 0)
        // Further room makes no difference to a store that is half empty.
        guard node.used > node.lowWatermark / 2 else { return room }
        for image in node.images {
            switch standing(of: image, at: node) {
            case .surplus: room.surplus += size(of: image)
            case .secondary, .primary: room.duplicate += size(of: image)
            case .only: break
            }
        }
        return room
    }

    // MARK: copying

    func copy(from node: SimulatedNode) throws(Violation) {
        for item in exchange(&node.fresh, with: []) { try place(item, from: node, isNew: true) }
        guard let next = node.scans.next, next <= now else { return }
        node.scans.begin()
        guard defect != .lostCopiesAreNotReplaced else { return }
        let items: [SimulatedNode.Item] =
            node.images.map { .image($0) } + node.answers.keys.sorted().map { .tag($0) }
        for item in items { try place(item, from: node, isNew: false) }
    }

    private func place(_ item: SimulatedNode.Item, from node: SimulatedNode, isNew: Bool) throws(Violation) {
        switch item {
        case .tag(let tag): try place(tag: tag, from: node)
        case .image(let image):
            guard node.images.contains(image) else { return }
            try place(image: image, from: node, isNew: isNew || defect == .replacementsDisplaceDuplicates)
        }
    }

    private func place(image: UInt64, from node: SimulatedNode, isNew: Bool) throws(Violation) {
        let holders = holders(of: image, knownTo: node)
        var missing = rule.missingCopies(besideHolders: holders.count)
        guard missing > 0 else { return }
        let others = neighbors(of: node).filter { other in !holders.contains { $0 === other } }
        let candidates = others.map { CopyRule.Candidate(profile: $0.profile, room: room(at: $0)) }
        let reason: CopyOffer.Reason = isNew ? .new : .replacement
        for profile in rule.targets(for: image, size: size(of: image), isNew: isNew, among: candidates) {
            guard missing > 0, let target = others.first(where: { $0.profile == profile }) else { break }
            let key = Int(truncatingIfNeeded: (profile.tag &+ target.boot) &* 1_000_003 &+ image)
            var entry = node.ledger.standingOutcome(of: key, for: reason, now: now)
            if entry == nil {
                let outcome = try receive(image, at: target, isNew: isNew)
                entry = node.ledger.note(outcome, of: key, for: reason, now: now)
                if outcome.counts { missing -= 1 }
            }
            if let entry, entry.isRepeated { node.scans.request(at: entry.retry) }
        }
    }

    private func receive(_ image: UInt64, at node: SimulatedNode, isNew: Bool) throws(Violation)
        -> CopyOutcome
    {
        guard !node.images.contains(image) else { return .held }
        let usage = node.lowWatermark - size(of: image)
        if node.used > usage {
            for victim in duplicates(at: node, upTo: CopyRule.displaceable(byNewContent: isNew))
            where node.used > usage {
                node.marks.mark(victim)
                try finishEviction(of: victim, at: node, isPromised: askHolders(of: victim, from: node))
            }
        }
        guard node.used <= usage else { return .noRoom }
        store(image, at: node)
        counts.copies += 1
        return .stored
    }

    // MARK: eviction

    /// All nodes above their high watermark evict in the same instant: they mark, then ask, and then drop.
    func evictAtOnce() throws(Violation) {
        let full = nodes.filter { $0.isUp && $0.used > $0.highWatermark }
        var victims: [(node: SimulatedNode, image: UInt64)] = []
        for node in full where defect != .evictionIgnoresStandings {
            var excess = node.used - node.lowWatermark
            for image in duplicates(at: node, upTo: .primary) where excess > 0 {
                node.marks.mark(image)
                victims.append((node, image))
                excess -= size(of: image)
            }
        }
        victims.shuffle(using: &random)
        let promises = victims.map { askHolders(of: $0.image, from: $0.node) }
        for (victim, isPromised) in zip(victims, promises) {
            try finishEviction(of: victim.image, at: victim.node, isPromised: isPromised)
        }
        for node in full { try evictOnlyCopies(at: node) }
    }

    private func askHolders(of image: UInt64, from node: SimulatedNode) -> Bool {
        defect == .evictionTrustsInventories
            || holders(of: image, knownTo: node).contains { promises(image, holder: $0, to: node) }
    }

    private func promises(_ image: UInt64, holder: SimulatedNode, to node: SimulatedNode) -> Bool {
        guard holder.images.contains(image),
            holder.marks.promise(image, outranksAsker: holder.profile.outranks(node.profile, for: image))
        else { return false }
        holder.inventories[node.profile.tag]?.remove(image)
        holder.scans.noteChange(now: now)
        return true
    }

    private func finishEviction(of image: UInt64, at node: SimulatedNode, isPromised: Bool) throws(Violation)
    {
        defer { node.marks.clear(image) }
        guard isPromised, node.marks.commit(image) else {
            counts.refusedEvictions += 1
            return
        }
        drop(image, at: node)
        counts.evictions += 1
        guard isAvailable(image, to: node) else { throw .lastCopyEvicted }
    }

    /// Frees what the first round could not: remaining duplicates, content that a neighbor takes over, and at
    /// last content that the zone gives up.
    private func evictOnlyCopies(at node: SimulatedNode) throws(Violation) {
        for isHandover in [false, true] where defect != .evictionIgnoresStandings {
            for image in node.images where node.used > node.highWatermark {
                if isHandover { try place(image: image, from: node, isNew: true) }
                node.marks.mark(image)
                let isPromised = neighbors(of: node).contains { promises(image, holder: $0, to: node) }
                try finishEviction(of: image, at: node, isPromised: isPromised)
            }
        }
        for image in node.images where node.used > node.highWatermark {
            drop(image, at: node)
            guard !isAvailable(image, to: node) else { continue }
            let neighbors = neighbors(of: node)
            let hasDuplicate = node.images.contains { own in neighbors.contains { $0.images.contains(own) } }
            guard !hasDuplicate else { throw .lastCopyEvicted }
            // A roomy zone gives content up only while a node is cut off from that room.
            guard isCrowded || neighbors.count < nodes.count - 1 else { throw .contentMissing }
            givenUp.insert(image)
            counts.losses += 1
        }
    }
}
