/// A combination that chance alone would seldom produce. A scenario begins with one, and adds random readers and faults.
enum Situation: CaseIterable {
    /// A node reads two blobs in turn from a neighbor that is much slower than the upstream.
    case slowHolder
    /// A slow holder dies in the middle of a piece.
    case dyingHolder
    /// A holder is busy, or slow to answer, while the upstream works.
    case busyHolder
    /// A holder is busy for so long that it is left for an upstream, which cannot complete the blob.
    case leftHolder
    /// A fast holder serves a node that pauses.
    case pausedReader
    /// A node without room reads a range from a holder that becomes busy.
    case unstoredRange
    /// A neighbor has a part of the blob.
    case neighborsPartial
    /// The holder of the lease pauses while a neighbor follows it.
    case pausedFetcher
    /// A second node wants a blob late in its download, when only the renewed lease names the first.
    case lateFollower
    /// Several nodes want a blob that none has.
    case crowd
    /// Readers want ranges of a large body, which the store may have no room for.
    case ranges
    /// The upstream replaces a body without a digest during its download.
    case changingBody
    /// The upstream replaces such a body between the requests for overlapping ranges.
    case changingRanges
    /// The upstream fails before gossip has named the holder.
    case lateHolder
    /// The only reader of a body without a digest leaves.
    case abandonedBody
    /// A download must read its own bytes back from a failing disk.
    case failingDisk
    case wrongRemains
}

extension Scenario {
    /// Adds the bodies, readers and faults of a situation. Node 0 reads, and node 1 is its neighbor.
    mutating func arrange(_ situation: Situation, _ random: inout SeededRandom) throws {
        let holderSituations: [Situation] = [
            .slowHolder, .dyingHolder, .busyHolder, .leftHolder, .unstoredRange, .pausedReader, .lateHolder,
        ]
        let isDigestNamed =
            switch situation {
            case .changingBody, .changingRanges, .abandonedBody, .failingDisk: false
            case .busyHolder, .pausedReader, .crowd, .ranges: random.happens(0.7)
            default: true
            }
        let holders = holderSituations.contains(situation) ? [1] : []
        try addBody(size: 2.6e6, isDigestNamed: isDigestNamed, holders: holders, &random)
        readers = [Reader(node: 0, body: 0, start: 0)]
        server.acceptsRanges = true
        let size = Double(bodies[0].size)
        /// Returns a time at which a download from the upstream runs.
        func midway() -> Double {
            (size / sites[0].rate * random.number(0.2...0.7) * 1000).rounded() / 1000 + 0.125
        }
        switch situation {
        case .slowHolder:
            nodes[1].uplink = 250e3
            sites[0].rate = 12e6
            try addBody(size: 2.6e6, isDigestNamed: true, holders: [1], &random)
            bodies[1].isSizeKnown = true
            readers.append(Reader(node: 0, body: 1, start: 5))
        case .dyingHolder:
            nodes[1].uplink = 250e3
            sites[0].rate = 400e3
            add(.death, of: 1, from: random.pick([2, 5.5]))
        case .busyHolder where sites.count > 1:
            for node in nodes.indices { nodes[node].uplink = 50e6 }
            bodies[0].holders.append(nodes.count - 1)
            add(.busy, of: 1, lasting: random.pick([0.25, 1]))
        case .busyHolder where random.happens(0.5):
            add(.busy, of: 1, from: random.pick([0, 0.02]), lasting: random.pick([0.5, 1, 3]))
        case .busyHolder: add(.slowAnswers, of: 1, lasting: 3, amount: random.pick([1, 2.5, 4]))
        case .pausedReader:
            for node in nodes.indices { nodes[node].uplink = 50e6 }
            add(.pause, of: 0, from: Double(1 + random.below(50)) / 1000, lasting: random.pick([1, 4, 9]))
        case .unstoredRange:
            add(.smallStore, of: 0)
            add(.busy, of: 1, from: 0.002, lasting: 0.5)
            readers[0].range = 500_000..<900_000
        case .neighborsPartial: add(.remains, of: 1, amount: (size * random.number(0.6...0.95)).rounded())
        case .leftHolder:
            add(.busy, of: 1, lasting: 8)
            add(.cuts, amount: (size / 2).rounded())
            server.acceptsRanges = false
        case .pausedFetcher:
            sites[0].rate = 400e3
            readers.append(Reader(node: 1, body: 0, start: 0.25))
            add(.pause, of: 0, from: random.pick([0.125, 0.5, 3]), lasting: random.pick([4, 7, 7, 9]))
        case .lateFollower:
            sites[0].rate = 300e3
            readers.append(Reader(node: 1, body: 0, start: 5.5))
        case .crowd:
            readers = nodes.indices.map {
                Reader(node: $0, body: 0, start: random.happens(0.5) ? 0 : midway())
            }
        case .ranges:
            bodies[0].isLarge = true
            readers = (0..<3).map { _ in
                let first = Int64(size * random.number(0...0.8))
                let end = first + Int64(size * random.number(0.01...0.2))
                return Reader(node: 0, body: 0, start: random.happens(0.5) ? 0 : midway(), range: first..<end)
            }
            if random.happens(0.5) { add(.smallStore, of: 0) }
        case .changingBody:
            let time = midway()
            add(.change, from: time)
            add(.outage, from: time, lasting: 0.25)
        case .changingRanges:
            sites[0].rate = 400e3
            server.hasValidators = true
            bodies[0].isLarge = true
            readers = [
                Reader(node: 0, body: 0, start: 0, range: 600_000..<700_000),
                Reader(node: 0, body: 0, start: 2, range: 650_000..<800_000),
                Reader(node: 0, body: 0, start: 2.375, range: 620_000..<750_000),
            ]
            add(.change, from: 1)
        case .lateHolder:
            add(.lateGossip, of: 1, amount: 0.25)
            add(.stall, lasting: 0.5)
            add(.outage, lasting: 10)
        case .abandonedBody:
            sites[0].rate = 400e3
            finishesUnread = false
            readers[0].manner = .leaves(1)
        case .failingDisk:
            server.hasValidators = false
            add(.unreadableDisk, of: 0)
            add(.cuts, amount: (size / 2).rounded())
        case .wrongRemains: add(.wrongRemains, of: 0)
        }
    }
}
