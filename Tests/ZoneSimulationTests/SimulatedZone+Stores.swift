import ChunkStore
import CopyPlacement
import PullThrough
import ZoneCopies

/// What the stores hold, and what it is worth.
extension SimulatedZone {
    struct Victim {
        let image: UInt64
        let standing: CopyStanding
        let value: CopyValue
    }

    func size(of image: UInt64) -> Int64 { sizes[image] ?? 0 }

    func isAvailable(_ image: UInt64, to node: SimulatedNode) -> Bool {
        (neighbors(of: node) + [node]).contains { $0.images.contains(image) }
    }

    /// Fills a store with only copies that were pulled days ago.
    func fill(_ node: SimulatedNode) {
        while node.used < node.lowWatermark {
            let image = UInt64(sizes.count + 1)
            sizes[image] = node.profile.capacity / Int64(11 + pick(5))
            node.note(ContentUse(last: -Int64(2 + pick(30)) * Self.day), of: image)
            store(image, at: node)
        }
    }

    func notePull(of image: UInt64, through node: SimulatedNode) {
        let use = node.uses[image]?.adding(1, at: time) ?? ContentUse(last: time)
        for member in neighbors(of: node) + [node] {
            member.note(use, of: image)
            member.scans.noteChange(now: now)
        }
        node.pulls[image] = use
        lastPulls[image] = time
    }

    /// Whether the promise covers an image. The checks do not ask the rule under test.
    func wasPulled(_ image: UInt64, within period: Int64) -> Bool {
        lastPulls[image].map { time - $0 <= period } ?? false
    }

    func store(_ image: UInt64, at node: SimulatedNode) {
        drop(image, at: node)
        node.images.append(image)
        node.used += size(of: image)
        givenUp.remove(image)
    }

    func drop(_ image: UInt64, at node: SimulatedNode) {
        node.declared = nil
        guard let index = node.images.firstIndex(of: image) else { return }
        node.images.remove(at: index)
        node.used -= size(of: image)
    }

    /// The neighbors whose inventories list the image, the highest-ranking first.
    func holders(of image: UInt64, knownTo node: SimulatedNode) -> [SimulatedNode] {
        guard node.listed.contains(image) else { return [] }
        return neighbors(of: node).filter { node.inventories[$0.profile.tag]?.contains(image) == true }
            .sorted { $0.profile.outranks($1.profile, for: image) }
    }

    func values() -> ValueRule {
        ValueRule(copies: rule.copies, isCutOff: isCutOff && defect != .outagesAreIgnored)
    }

    func value(of image: UInt64, at node: SimulatedNode, as standing: CopyStanding) -> CopyValue {
        values().value(of: node.use(of: image), as: standing, at: time)
    }

    /// A node's images in the order of eviction.
    func victims(at node: SimulatedNode) -> [Victim] {
        let victims = node.images.map { image in
            let others = holders(of: image, knownTo: node).map(\.profile)
            let standing = rule.standing(of: image, at: node.profile, holders: others)
            return Victim(image: image, standing: standing, value: value(of: image, at: node, as: standing))
        }
        return defect == .evictionIgnoresValue ? victims.reversed() : victims.sorted { $0.value < $1.value }
    }

    /// Records the state of the stores for the message of a failed test.
    func missing(_ image: UInt64, _ event: String) -> Violation {
        let stores = nodes.map { node in
            let inUse = node.images.filter { wasPulled($0, within: Self.day) }.map(size(of:)).reduce(0, +)
            let mark =
                node.images.contains(image) ? ", holder, age \(time - node.use(of: image).last) ms" : ""
            return "\(node.used) of \(node.lowWatermark), \(inUse) in use\(mark)"
        }
        details =
            "image \(image) of size \(size(of: image)) \(event), cut off: \(isCutOff), stores: \(stores)"
        return .contentMissing
    }

    func room(at node: SimulatedNode) -> CopyRoom {
        var room = CopyRoom(free: node.lowWatermark - node.used, surplus: 0, duplicate: 0)
        room.ranksByValue = true
        if node.declared == nil, let victim = victims(at: node).first {
            node.declared = CopyRoom.Victim(use: node.use(of: victim.image), standing: victim.standing)
        }
        room.victim = node.declared.map {
            CopyRoom.Victim(use: $0.use.shifted(by: -time), standing: $0.standing)
        }
        return room
    }
}
