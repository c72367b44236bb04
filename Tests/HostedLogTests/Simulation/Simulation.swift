import HostedLog
import ServerTesting
import Support

/// Three to five nodes whose writes, messages and faults are interleaved by a seed.
struct Simulation {
    enum Profile: String, CaseIterable {
        /// Skewed clocks, restarts, compaction, and lost or late polls. All nodes answer requests for the lock.
        case connected
        /// Also partitions, one-way links, full disks and changes of scope.
        case partitioned
        /// Also disks that are wiped or restored from an old copy.
        case lostDisks
        /// Partitions while months pass, so that compaction forgets deletions.
        case forgetting
    }

    /// A `sync` request in flight, or its reply.
    private struct Call {
        let from: Int
        let to: Int
        let lock: HostedGroup?
        let request: [UInt8]
        var reply: [UInt8]?
    }

    /// A write that is taking the lock of its group, as in `Replicator.exclusively`.
    struct Attempt {
        enum Phase { case withdrawn, asking, acquired, committed }

        let group: HostedGroup
        var phase = Phase.withdrawn
        var ticket: UInt64 = 0
        var pending = 0
        var witnesses = 1
        var otherTickets: [UInt64] = []
    }

    /// How long compaction keeps deletions, in milliseconds. The clocks differ by less than this.
    static let retention: Int64 = 90 * 86_400_000

    let profile: Profile
    var random: SeededRandom
    var nodes: [SimulatedNode] = []
    var attempts: [Attempt?] = []
    var history = History()
    var time: Int64 = 1_700_000_000_000
    /// The links that lose messages, as `[from, to]`.
    var cutLinks: Set<[Int]> = []
    /// How often each kind of event happened, which shows that a profile reaches what it is meant to test.
    var events: [String: Int] = [:]
    private var calls: [Call] = []
    private let groups: [HostedGroup]

    init(_ profile: Profile, seed: UInt64) {
        var random = SeededRandom(seed: seed)
        for _ in 0..<Int.random(in: 3...5, using: &random) {
            nodes.append(SimulatedNode(writer: random.next() | 1, run: random.next() | 1))
            attempts.append(nil)
        }
        groups = Array(Catalog.groups.shuffled(using: &random).prefix(.random(in: 1...4, using: &random)))
        (self.profile, self.random) = (profile, random)
    }

    mutating func number(below limit: Int) -> Int { .random(in: 0..<limit, using: &random) }

    mutating func pick<Element>(_ elements: [Element]) -> Element { elements[number(below: elements.count)] }

    mutating func run(steps: Int) throws {
        for _ in 0..<steps {
            time += Int64(number(below: 3))
            let node = number(below: nodes.count)
            switch number(below: 100) {
            case 0..<50: try advanceCall()
            case 50..<80: try advanceAttempt(of: node)
            case 80..<88:
                let group = pick(groups)
                if attempts[node] == nil { attempts[node] = Attempt(group: group) }
            case 88..<93: send(from: node, to: (node + 1 + number(below: nodes.count - 1)) % nodes.count)
            case 93: try nodes[node].checkTables()
            default: try injectFault(at: node)
            }
        }
        try finishAttempts()
        try converge()
    }

    // MARK: messages

    private mutating func send(from: Int, to: Int, lock: HostedGroup? = nil) {
        calls.append(
            Call(from: from, to: to, lock: lock, request: nodes[from].request(to: to, lock: lock).encoded))
    }

    mutating func dropCalls(from node: Int) {
        calls.removeAll { $0.from == node }
        attempts[node] = nil
    }

    private mutating func answer(_ call: Call) throws -> [UInt8] {
        guard case .sync(let scope, let cursor, _, let lock)? = try ReplicationRequest.decode(call.request)
        else { throw Violation(description: "a request was decoded as another kind") }
        let pageSize = pick([1, 3, 20, 1000])
        var reply = nodes[call.to].suffix(for: call.from, wanted: scope, after: cursor, pageSize: pageSize)
        if let attempt = attempts[call.to], attempt.group == lock, attempt.phase != .withdrawn {
            reply.ticket = attempt.ticket
        }
        return reply.encoded
    }

    private mutating func advanceCall() throws {
        guard !calls.isEmpty else { return }
        var call = calls.remove(at: number(below: calls.count))
        let mayBeLost = call.lock == nil || profile != .connected
        if cutLinks.contains([call.from, call.to]) || mayBeLost && number(below: 20) == 0 {
            if call.lock != nil { attempts[call.from]?.pending -= 1 }
            return
        }
        guard let bytes = call.reply else {
            call.reply = try answer(call)
            return calls.append(call)
        }
        let reply = try SyncReply(parsing: bytes)
        nodes[call.from].take(reply, from: call.to)
        // A second delivery is outdated by the time it arrives.
        if call.lock == nil, number(below: 4) == 0 { calls.append(call) }
        if reply.hasMore {
            // The next poll may come much later.
            if call.lock != nil || number(below: 2) == 0 {
                send(from: call.from, to: call.to, lock: call.lock)
            }
        } else if call.lock != nil {
            attempts[call.from]?.pending -= 1
            attempts[call.from]?.witnesses += 1
            if let ticket = reply.ticket { attempts[call.from]?.otherTickets.append(ticket) }
        }
    }

    // MARK: the lock

    private mutating func advanceAttempt(of node: Int) throws {
        guard let attempt = attempts[node], attempt.pending == 0 else { return }
        func ask(ticket: UInt64) {
            attempts[node] = Attempt(
                group: attempt.group, phase: .asking, ticket: ticket, pending: nodes.count - 1)
            for peer in nodes.indices where peer != node { send(from: node, to: peer, lock: attempt.group) }
        }
        switch attempt.phase {
        // Few values, so that tickets are sometimes equal.
        case .withdrawn: ask(ticket: UInt64(number(below: 16)))
        case .asking:
            switch LockDecision(ticket: attempt.ticket, others: attempt.otherTickets) {
            case .askAgain: ask(ticket: attempt.ticket)
            case .withdraw:
                attempts[node]?.phase = .withdrawn
                events["withdrawal", default: 0] += 1
            case .acquired:
                try Violation.check(
                    profile != .connected
                        || !attempts.contains { $0?.group == attempt.group && $0?.phase == .acquired },
                    "two nodes hold the lock of \(attempt.group)")
                attempts[node]?.phase = .acquired
            }
        case .acquired:
            try write(to: attempt.group, at: node, witnesses: attempt.witnesses)
            attempts[node]?.phase = .committed
        case .committed: attempts[node] = nil
        }
    }

    private mutating func finishAttempts() throws {
        for _ in 0..<100_000 {
            if attempts.allSatisfy({ $0 == nil }) { return }
            for _ in 0..<4 { try advanceCall() }
            try advanceAttempt(of: number(below: nodes.count))
        }
        throw Violation(description: "a write never got the lock")
    }

    // MARK: the end

    /// Repairs all faults, lets every node read every log, and compares the results.
    private mutating func converge() throws {
        for node in nodes.indices { (nodes[node].scope, nodes[node].isFull) = (Catalog.fullScope, false) }
        // A node that has forgotten a deletion reads a concurrent write's record back only in the second round.
        for _ in 0..<(profile == .forgetting ? 2 : 1) {
            for from in nodes.indices {
                for to in nodes.indices where to != from { try readLog(of: to, at: from) }
            }
        }
        let expected = Contents(recomputing: history.expectedRecord)
        for node in nodes {
            try node.checkTables()
            try node.checkReplay()
            if profile == .forgetting {
                let found = Contents(tablesOf: node.state)
                try Violation.check(
                    found == expected, "forgetting changed \(found.difference(from: expected))")
                continue
            }
            for key in Catalog.keys {
                try Violation.check(
                    node.state.record(key) == nodes[0].state.record(key), "the nodes disagree about \(key)")
            }
        }
        if profile != .forgetting { try history.check(nodes[0].state) }
        events["conflict"] = nodes[0].state.records.count { $0.versions.count > 1 }
    }

    mutating func readLog(of peer: Int, at node: Int) throws {
        for _ in 0..<1000 {
            let request = nodes[node].request(to: peer, lock: nil).encoded
            let reply = try SyncReply(
                parsing: answer(Call(from: node, to: peer, lock: nil, request: request)))
            nodes[node].take(reply, from: peer)
            if !reply.hasMore { return }
        }
        throw Violation(description: "reading a log makes no progress")
    }
}
