import Support

extension Scenario {
    init(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        addNodes(&random)
        server.hasValidators = random.happens(0.8)
        server.announcesSize = random.happens(0.9)
        server.acceptsRanges = random.happens(0.9)
        server.hasMirror = random.happens(0.2)
        finishesUnread = random.happens(0.5)
        parksDownloads = random.happens(0.5)
        // Every other seed has a situation, and the situations take turns.
        if seed.isMultiple(of: 2) {
            let situation = Situation.allCases[Int(seed / 2) % Situation.allCases.count]
            self.situation = situation
            try arrange(situation, &random)
        } else {
            for _ in 0..<random.pick([1, 1, 1, 2]) { try addBody(&random) }
        }
        // Readers and faults come while a transfer is likely to run.
        let span = min(8, 0.2 + Double(bodies[0].size) / sites[0].rate)
        let readerCount = random.pick(situation == nil ? [1, 2, 3, 4, 5] : [0, 0, 1, 2])
        let faultCount = random.pick(situation == nil ? [0, 1, 1, 2, 2, 3, 4] : [0, 0, 1, 2])
        for _ in 0..<readerCount { addReader(within: span, &random) }
        for _ in 0..<faultCount { addFault(within: span, &random) }
        guard random.happens(0.3) else { return }
        deltas = Deltas(
            isServedByUpstream: random.happens(0.5), isPaced: random.happens(0.6),
            isDoubtful: random.happens(0.3),
            rebuildRate: random.pick([1e6, 20e6]),
            end: random.pick([.completes, .completes, .breaksOnce, .becomesUseless]))
    }

    private mutating func addNodes(_ random: inout SeededRandom) {
        let count = 3 + random.below(3)
        let remoteCount = random.pick([0, 0, 0, 1, count - 2])
        nodes = (0..<count).map {
            Node(
                zone: $0 < count - remoteCount ? 0 : 1, uplink: random.pick([50e6, 50e6, 50e6, 2.5e6, 250e3]))
        }
        sites = (0..<(remoteCount > 0 ? 2 : 1)).map { _ in
            Site(rate: random.pick([400e3, 2.5e6, 2.5e6, 12e6]), delay: random.pick([0.005, 0.02, 0.06]))
        }
    }

    private mutating func addBody(_ random: inout SeededRandom) throws {
        let size = random.pick([10e3, 200e3, 900e3, 1.6e6, 2.5e6, 2.5e6, 3.5e6])
        let holders = (0..<random.pick([0, 0, 1, 1, 1, 2])).map { _ in random.below(nodes.count) }
        try addBody(size: size, isDigestNamed: random.happens(0.7), holders: Set(holders).sorted(), &random)
    }

    /// Adds a body of about this size.
    mutating func addBody(size: Double, isDigestNamed: Bool, holders: [Int], _ random: inout SeededRandom)
        throws
    {
        let size = Int(size * random.number(0.8...1.2))
        var body = Body(
            name: try ReferenceName("body/\(bodies.count)"), versions: [Body.Version(size: size, &random)],
            isDigestNamed: isDigestNamed)
        if !isDigestNamed {
            body.versions.append(Body.Version(size: size + random.pick([0, 0, 999]), &random))
        }
        body.isSizeKnown = isDigestNamed && random.happens(0.6)
        body.isLarge = random.happens(0.4)
        body.holders = holders
        bodies.append(body)
    }

    private mutating func addReader(within span: Double, _ random: inout SeededRandom) {
        let body = random.below(bodies.count)
        let others = nodes.indices.filter { !bodies[body].holders.contains($0) }
        let start =
            readers.isEmpty || random.happens(0.3) ? 0 : random.number(0...span * random.pick([1, 1, 3]))
        var reader = Reader(node: random.pick(others), body: body, start: start)
        if random.happens(0.25) {
            let size = Int(bodies[body].size)
            let first = random.happens(0.2) ? 0 : random.below(size)
            let end = random.happens(0.4) ? size : first + 1 + random.below(size - first)
            reader.range = Int64(first)..<Int64(end)
        }
        switch random.below(12) {
        case 0: reader.manner = .stalls(Double(1 + random.below(12)))
        case 1, 2: reader.manner = .leaves((random.number(0...span) * 1000).rounded() / 1000)
        case 3 where reader.range == nil: reader.manner = .replicates
        default: break
        }
        readers.append(reader)
    }

    private mutating func addFault(within span: Double, _ random: inout SeededRandom) {
        let isOfUpstream = random.happens(0.35)
        let kinds = (Fault.Kind.allCases + [.pause, .pause, .busy, .remains]).filter {
            $0.isOfUpstream == isOfUpstream
        }
        let kind = random.pick(kinds)
        let readingNodes = readers.map(\.node)
        let holders = bodies.flatMap(\.holders)
        let candidates =
            switch kind {
            case .remains: nodes.indices.filter { !holders.contains($0) }
            case .smallStore, .fullDisk, .unreadableDisk, .wrongRemains:
                readingNodes.filter { !holders.contains($0) }
            case .lostOwner: readingNodes
            case .pause: readingNodes + holders
            default: holders.isEmpty ? readingNodes : holders
            }
        guard !candidates.isEmpty else { return }
        let node = isOfUpstream ? nil : random.pick(candidates)
        let start = (random.number(0...span) * 1000).rounded() / 1000
        let early = random.happens(0.5) ? 0 : start
        let size = Double(bodies[0].size)
        switch kind {
        case .pause: add(kind, of: node, from: start, lasting: random.pick([0.25, 1, 1.5, 4, 9]))
        case .death, .change: add(kind, of: node, from: start)
        case .busy: add(kind, of: node, from: early, lasting: random.pick([0.5, 2, 6, 15]))
        case .slowAnswers:
            add(kind, of: node, lasting: random.pick([3, 10]), amount: random.pick([0.5, 3, 5]))
        case .corruption: add(kind, of: node, from: early)
        case .forgery, .smallStore, .unreadableDisk, .wrongRemains: add(kind, of: node)
        case .fullDisk: add(kind, of: node, amount: (size * random.number(0...1)).rounded())
        case .remains: add(kind, of: node, amount: (size * random.number(0.4...0.95)).rounded())
        case .lostOwner: add(kind, of: node, from: early, lasting: random.pick([1, 7]))
        case .lateGossip: add(kind, of: node, amount: random.pick([0.25, 1, 3]))
        case .outage: add(kind, from: early, lasting: random.pick([0.5, 3, 10, .infinity]))
        case .stall: add(kind, from: early, lasting: random.pick([1, 5, 12]))
        case .serverErrors: add(kind, from: early, lasting: random.pick([0.25, 1, 10]))
        case .cuts: add(kind, amount: (size * random.number(0.2...0.9)).rounded())
        }
        // A change shows only when a response is interrupted.
        if kind == .change, random.happens(0.6) { add(.outage, from: start, lasting: 0.25) }
    }
}
