import ChunkStore
import CopyPlacement

/// Eviction, and the checks of what it gives up.
extension SimulatedZone {
    /// All nodes above their high watermark evict in the same instant: they mark, then ask, and then drop.
    func evictAtOnce() throws(Violation) {
        let full = nodes.filter { $0.isUp && $0.used > $0.highWatermark }
        var duplicates: [(node: SimulatedNode, image: UInt64)] = []
        for node in full {
            var excess = node.used - node.lowWatermark
            for victim in victims(at: node) where excess > 0 {
                excess -= size(of: victim.image)
                guard victim.standing != .only else { continue }
                node.marks.mark(victim.image)
                duplicates.append((node, victim.image))
            }
        }
        duplicates.shuffle(using: &random)
        let promises = duplicates.map { askHolders(of: $0.image, from: $0.node) }
        for (victim, isPromised) in zip(duplicates, promises) {
            try finishEviction(of: victim.image, at: victim.node, isPromised: isPromised)
        }
        for node in full { try evictRest(at: node) }
    }

    func askHolders(of image: UInt64, from node: SimulatedNode) -> Bool {
        defect == .evictionTrustsInventories
            || holders(of: image, knownTo: node).contains { promises(image, holder: $0, to: node) }
    }

    private func promises(_ image: UInt64, holder: SimulatedNode, to node: SimulatedNode) -> Bool {
        guard holder.images.contains(image),
            holder.marks.promise(image, outranksAsker: holder.profile.outranks(node.profile, for: image))
        else { return false }
        holder.inventories[node.profile.tag]?.remove(image)
        holder.declared = nil
        holder.scans.noteChange(now: now)
        return true
    }

    func finishEviction(of image: UInt64, at node: SimulatedNode, isPromised: Bool) throws(Violation) {
        defer { node.marks.clear(image) }
        guard isPromised, node.marks.commit(image) else {
            counts.refusedEvictions += 1
            // The copy counts as the only one until gossip says otherwise.
            for tag in node.inventories.keys { node.inventories[tag]?.remove(image) }
            return
        }
        drop(image, at: node)
        counts.evictions += 1
        guard isAvailable(image, to: node) else { throw .lastCopyEvicted }
    }

    /// Frees what the first round could not: remaining duplicates, content that a neighbor takes over, and content
    /// that the zone gives up.
    private func evictRest(at node: SimulatedNode) throws(Violation) {
        while node.used > node.highWatermark, let victim = victims(at: node).first {
            let image = victim.image
            if victim.standing == .only { try place(image: image, from: node, for: .urgent) }
            node.marks.mark(image)
            let isPromised = neighbors(of: node).contains { promises(image, holder: $0, to: node) }
            try finishEviction(of: image, at: node, isPromised: isPromised)
            if !isPromised, victim.standing == .only { try giveUp(image, at: node, forSpare: false) }
        }
    }

    /// Evicts what the node takes for an only copy.
    /// - Parameter forSpare: whether a further copy of other content takes its place.
    func giveUp(_ image: UInt64, at node: SimulatedNode, forSpare: Bool) throws(Violation) {
        drop(image, at: node)
        guard !isAvailable(image, to: node) else { return }
        counts.losses += 1
        // That defect is there to test the check that copying ends.
        guard defect != .copiesDisplaceAnything else {
            givenUp.insert(image)
            return
        }
        guard !(forSpare && isCutOff) else { throw .irreplaceableDisplaced }
        // A node that has missed a pull cannot value it.
        guard wasPulled(image, within: Self.day), node.use(of: image).last > time - Self.day else {
            givenUp.insert(image)
            return
        }
        guard node.images.allSatisfy({ wasPulled($0, within: 2 * Self.day) }) else { throw .lastCopyEvicted }
        // A roomy zone gives content up only while a node is cut off from that room.
        guard isCrowded || neighbors(of: node).count < nodes.count - 1 else {
            throw missing(image, "was given up")
        }
        givenUp.insert(image)
    }
}
