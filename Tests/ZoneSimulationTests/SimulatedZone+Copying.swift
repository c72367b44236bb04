import ChunkStore
import CopyPlacement
import PullThrough
import ZoneCopies

/// Offers of images, and the room that their receivers make.
extension SimulatedZone {
    func copy(from node: SimulatedNode) throws(Violation) {
        for item in exchange(&node.fresh, with: []) { try place(item, from: node, for: .new) }
        guard let next = node.scans.next, next <= now else { return }
        node.scans.begin()
        guard defect != .lostCopiesAreNotReplaced else { return }
        let items: [SimulatedNode.Item] =
            node.images.map { .image($0) } + node.answers.keys.sorted().map { .tag($0) }
        for item in items { try place(item, from: node, for: .replacement) }
    }

    private func place(_ item: SimulatedNode.Item, from node: SimulatedNode, for reason: CopyOffer.Reason)
        throws(Violation)
    {
        switch item {
        case .tag(let tag): try place(tag: tag, from: node)
        case .image(let image):
            if node.images.contains(image) { try place(image: image, from: node, for: reason) }
        }
    }

    func place(image: UInt64, from node: SimulatedNode, for reason: CopyOffer.Reason) throws(Violation) {
        let holders = holders(of: image, knownTo: node)
        var missing = rule.missingCopies(besideHolders: holders.count)
        guard missing > 0 else { return }
        let others = neighbors(of: node).filter { other in !holders.contains { $0 === other } }
        let candidates = others.map { CopyRule.Candidate(profile: $0.profile, room: room(at: $0)) }
        let value =
            defect == .copiesDisplaceAnything
            ? values().value(of: ContentUse(last: 0, count: 64), as: .only, at: 0)
            : value(of: image, at: node, as: reason == .urgent ? .only : .secondary)
        let targets = rule.targets(
            for: image, size: size(of: image), value: value, by: values(), isNew: reason != .replacement,
            among: candidates)
        for profile in targets {
            guard missing > 0, let target = others.first(where: { $0.profile == profile }) else { break }
            let key = Int(truncatingIfNeeded: (profile.tag &+ target.boot) &* 1_000_003 &+ image)
            var entry = node.ledger.standingOutcome(of: key, for: reason, now: now)
            if entry == nil {
                target.note(node.use(of: image), of: image)
                let outcome = try receive(image, of: value, at: target, for: reason)
                entry = node.ledger.note(outcome, of: key, for: reason, now: now)
                if outcome.counts { missing -= 1 }
            }
            // A node scans again as long as content in use lacks room.
            if let entry, entry.isRepeated || entry.outcome == .noRoom && value.tier == .inUse {
                node.scans.request(at: entry.retry)
            }
        }
    }

    private func receive(
        _ image: UInt64, of value: CopyValue, at node: SimulatedNode, for reason: CopyOffer.Reason
    ) throws(Violation) -> CopyOutcome {
        guard !node.images.contains(image) else { return .held }
        let usage = node.lowWatermark - size(of: image)
        while node.used > usage {
            var excess = node.used - usage
            let victims = victims(at: node).filter { victim in
                guard excess > 0, value.displaces(victim.value),
                    victim.standing != .only || defect != .rarityOutranksUse
                else { return false }
                excess -= size(of: victim.image)
                return true
            }
            guard excess <= 0, let victim = victims.first,
                !victims.contains(where: { mayMove($0, from: node) })
            else { return .noRoom }
            if victim.standing == .only {
                try giveUp(victim.image, at: node, forSpare: reason != .urgent)
            } else {
                node.marks.mark(victim.image)
                let isPromised = askHolders(of: victim.image, from: node)
                try finishEviction(of: victim.image, at: node, isPromised: isPromised)
            }
        }
        store(image, at: node)
        counts.copies += 1
        return .stored
    }

    private func mayMove(_ victim: Victim, from node: SimulatedNode) -> Bool {
        victim.standing == .only && victim.value.tier == .inUse
            && neighbors(of: node).contains {
                room(at: $0).sparesContentInUse(taking: size(of: victim.image), by: values())
            }
    }
}
