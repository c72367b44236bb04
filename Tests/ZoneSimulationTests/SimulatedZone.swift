import CopyPlacement
import Gossip
import ServerTesting
import Support
import ZoneCopies

/// A zone whose nodes make their decisions with the real planners. The stores, the network and the clocks are
/// models, and the steps follow `ZoneCopier`, `ZoneEviction` and `NameResolver`.
final class SimulatedZone {
    /// A defect that the checks must catch.
    enum Defect: CaseIterable {
        case evictionIgnoresValue
        case evictionTrustsInventories
        case copiesDisplaceAnything
        case rarityOutranksUse
        case outagesAreIgnored
        case lostCopiesAreNotReplaced
        case ownAnswerWins
        case wallClocksDecide
        case copiedNamesAreNotStated
    }

    /// The promise that was broken.
    enum Violation: Error, Equatable {
        case lastCopyEvicted
        case irreplaceableDisplaced
        case copyingDoesNotEnd
        case contentMissing
        case tagMovedBackward
        case wrongVersion
    }

    /// What has happened, so that a test can tell that the runs exercised it.
    struct Counts {
        var copies = 0
        var evictions = 0
        var refusedEvictions = 0
        var losses = 0
        var imagesChecked = 0
        var pullsChecked = 0
        var unknownOrders = 0
    }

    static let day: Int64 = 86_400_000
    static let year: Int64 = 31_536_000_000
    static let epoch = Int64(TrustedClock.build.seconds) * 1000 + year
    private static let start = ContinuousClock.now
    private static let tagCount = 12
    private static let largestImage: Int64 = 40
    /// A fast clock, a very fast one, and a machine that starts without a clock.
    private static let clockErrors = [1_200_000, 5 * year, -8 * year]

    let rule = CopyRule(copies: 2)
    let defect: Defect?
    /// Whether the stores are too small for two copies of what is in use.
    let isCrowded: Bool
    var random: SeededRandom
    var nodes: [SimulatedNode] = []
    var time: Int64 = 0
    var counts = Counts()
    var details = ""
    var sizes: [UInt64: Int64] = [:]
    /// The last image that a client got from the upstream for each tag.
    var pulled: [Int: UInt64] = [:]
    var lastPulls: [UInt64: Int64] = [:]
    /// The images that the zone had no room to keep.
    var givenUp: Set<UInt64> = []
    /// The images whose tag has stayed on one node, because no other could tell that it is newer.
    var unordered: Set<UInt64> = []

    private var rolledBack: Set<Int> = []
    private var upstream: [Int: (image: UInt64, previous: UInt64?)] = [:]
    private var isOffline = false
    private var nodeCount = 0
    /// Until when a lost machine is expected back.
    private var absenceEnd: Int64 = 0
    /// Whether the upstream or a member is out of reach.
    private(set) var isCutOff = false

    init(seed: UInt64, defect: Defect? = nil) {
        (random, self.defect) = (SeededRandom(seed: seed), defect)
        isCrowded = seed % 3 == 0
        nodeCount = [2, 3, 3, 4, 5, 8, 3, 20, 3, 50][Int(seed % 10)]
        for _ in 0..<nodeCount { nodes.append(newNode()) }
        for node in nodes { fill(node) }
        for tag in 0..<Self.tagCount { publish(tag) }
    }

    var now: ContinuousClock.Instant { Self.start + .milliseconds(time) }

    /// Alternates between a turbulent minute and a calm time, after which the promise must hold.
    func run() throws(Violation) {
        for _ in 0..<5 {
            for _ in 0..<60 {
                try disturb()
                try step(seconds: 1)
            }
            heal()
            try settle()
            try checkPromise()
            // A machine is lost for good, and an empty one takes its place.
            changingMembers { nodes[pick(nodes.count)] = newNode() }
            absenceEnd = time + 3_600_000
            try settle()
            time = max(time, absenceEnd)
            try settle()
            try checkCopies()
            time += [0, 3_600_000, 3 * Self.day][pick(3)]
            for node in nodes { node.declared = nil }
        }
    }

    func neighbors(of node: SimulatedNode) -> [SimulatedNode] {
        nodes.filter { $0 !== node && $0.isUp && $0.side == node.side }
    }

    func wasRolledBack(_ tag: Int) -> Bool { rolledBack.contains(tag) }

    func pick(_ count: Int) -> Int { Int.random(in: 0..<count, using: &random) }

    // MARK: events

    private func disturb() throws(Violation) {
        switch pick(30) {
        case 0..<8: publish(pick(Self.tagCount))
        case 8: rollBack(pick(Self.tagCount))
        case 9: isOffline.toggle()
        case 10: changingMembers { nodes[pick(nodes.count)].isUp = false }
        case 11, 12: changingMembers { reboot(nodes[pick(nodes.count)]) }
        case 13 where pick(3) == 0: changingMembers { for node in nodes { node.side = pick(2) } }
        case 14: changingMembers { for node in nodes { node.side = 0 } }
        default: break
        }
        // Most clients use the first node, and a release is pulled through several at once.
        let tag = pick(Self.tagCount)
        for index in [0, pick(nodes.count), pick(nodes.count)].prefix(pick(4)) where nodes[index].isUp {
            try pull(tag, through: nodes[index])
        }
    }

    private func publish(_ tag: Int) {
        let image = UInt64(sizes.count + 1)
        sizes[image] = 1 + Int64(pick(Int(Self.largestImage)))
        upstream[tag] = (image, upstream[tag]?.image)
    }

    private func rollBack(_ tag: Int) {
        guard let current = upstream[tag], let previous = current.previous else { return }
        upstream[tag] = (previous, current.image)
        rolledBack.insert(tag)
    }

    /// At most one clock is wrong at a time, as "The order of answers" in docs/reference/clusters.md requires.
    private func reboot(_ node: SimulatedNode) {
        let mayBeWrong = nodes.allSatisfy { $0 === node || $0.clockError == 0 }
        node.reboot(at: time, clockError: mayBeWrong && pick(2) == 0 ? Self.clockErrors[pick(3)] : 0)
    }

    private func heal() {
        isOffline = false
        changingMembers {
            for node in nodes {
                node.side = 0
                if !node.isUp { reboot(node) }
            }
        }
    }

    /// A run pulls about 1,300 units. A roomy zone has space for two copies even without its largest node.
    private func newNode() -> SimulatedNode {
        let share = isCrowded ? 300 / Int64(nodeCount) : 4500 / Int64(nodeCount - 1)
        let capacity = max(share, (isCrowded ? 2 : 4) * Self.largestImage) * Int64(1 + pick(3))
        return SimulatedNode(StoreProfile(tag: random.next(), capacity: capacity, isSteady: pick(4) > 0))
    }

    /// Tells each node's schedule which members have come or gone through `change`.
    private func changingMembers(_ change: () -> Void) {
        func view(_ node: SimulatedNode) -> Set<[UInt64]> {
            Set(neighbors(of: node).map { [$0.profile.tag, $0.boot] })
        }
        func key(_ node: SimulatedNode) -> [UInt64] { [node.profile.tag, node.boot] }
        let before = Dictionary(uniqueKeysWithValues: nodes.map { (key($0), view($0)) })
        change()
        for node in nodes where node.isUp {
            node.declared = nil
            let (old, new) = (before[key(node)] ?? [], view(node))
            if !old.isSubset(of: new) { node.scans.noteMembers(delay: ScanSchedule.grace, now: now) }
            guard !new.isSubset(of: old) else { continue }
            node.scans.noteMembers(delay: ScanSchedule.settling, now: now)
            for neighbor in neighbors(of: node) where !old.contains(key(neighbor)) {
                for (image, use) in neighbor.pulls { node.note(use, of: image) }
            }
        }
    }

    private func pull(_ tag: Int, through node: SimulatedNode) throws(Violation) {
        time += 100
        let image = isOffline ? try resolveOffline(tag, at: node) : upstream[tag]?.image
        guard let image else { return }
        let isInZone = isAvailable(image, to: node)
        if !isOffline { noteUpstreamAnswer(image, for: tag, at: node) }
        guard isInZone || !isOffline else { return }
        notePull(of: image, through: node)
        store(image, at: node)
        if !isInZone { node.fresh.append(.image(image)) }
    }

    // MARK: background work

    private func step(seconds: Int64) throws(Violation) {
        time += seconds * 1000
        followOutages()
        gossip()
        for node in nodes where node.isUp { try copy(from: node) }
        try evictAtOnce()
    }

    private func followOutages() {
        let isCutOff =
            isOffline || time < absenceEnd || nodes.contains { !$0.isUp || $0.side != nodes[0].side }
        guard exchange(&self.isCutOff, with: isCutOff) != isCutOff else { return }
        for node in nodes {
            node.declared = nil
            node.scans.noteChange(now: now)
        }
    }

    /// Delivers about half of the changed inventories, so that nodes often act on outdated ones.
    private func gossip() {
        for sender in nodes where sender.isUp {
            let images = Set(sender.images)
            for receiver in neighbors(of: sender) where receiver.inventories[sender.profile.tag] != images {
                receiver.scans.noteChange(now: now)
                guard pick(2) == 0 else { continue }
                receiver.inventories[sender.profile.tag] = images
                receiver.listed.formUnion(images)
                receiver.declared = nil
            }
        }
    }

    /// Runs until no node has anything to copy.
    private func settle() throws(Violation) {
        let limit = counts.copies + 4 * sizes.count
        var lastCopy = time
        for _ in 0..<1000 {
            let copies = counts.copies
            let stored = nodes.map(\.images)
            try step(seconds: 1)
            if counts.copies > copies { lastCopy = time }
            // In a zone that is too small, refused offers are repeated every hour.
            if time - lastCopy > 2 * 3_600_000 { return }
            guard counts.copies <= limit else { break }
            // Gossip reports this step's changes only in the next.
            guard nodes.allSatisfy(\.fresh.isEmpty), nodes.map(\.images) == stored else { continue }
            guard let next = nodes.compactMap(\.scans.next).min() else { return }
            for _ in 0..<3 { gossip() }
            time += max(0, Int64((next - now) / .milliseconds(1)))
        }
        throw .copyingDoesNotEnd
    }
}
