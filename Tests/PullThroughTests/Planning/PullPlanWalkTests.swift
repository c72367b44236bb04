import PullThrough
import ServerTesting
import Support
import Testing
import Upstream

/// Sources and nodes that have one of two builds of a body, change, refuse and break off at random: what the plan puts
/// together all the same is whole and of one build.
@Suite struct PullPlanWalkTests {
    @Test(arguments: [true, false]) func neverMixesTwoDifferentBodies(isDigestNamed: Bool) {
        var finished = 0
        for seed in 0..<3000 as Range<UInt64> {
            var walk = PullWalk(seed: seed, isDigestNamed: isDigestNamed)
            if walk.run() { finished += 1 }
        }
        #expect(finished > 300)
    }
}

/// One body, whose bytes are counted in parts.
private struct PullWalk {
    private struct Source {
        var build: Int
        let hasValidator: Bool
        let knowsRanges: Bool
        let knowsIfRange: Bool
        var validator: String? { hasValidator ? "\(build)" : nil }
    }

    private static let part: Int64 = 512 << 10
    private static let count = 40
    private static let size = Int64(count) * part
    private static let cut = UpstreamFailure.cutShort(upstream: "a", received: 1, expected: 9)

    private let seed: UInt64
    private var random: SeededRandom
    private var plan: SteppedPlan
    private let isDigestNamed: Bool
    private var sources: [Source]
    /// The build that each part came from.
    private var parts = [Int?](repeating: nil, count: count)
    /// The build that answers at present, and the next part of it.
    private var answer = (source: 0, build: 0, next: 0)
    private var node = 0
    private var isRelayed = false

    init(seed: UInt64, isDigestNamed: Bool) {
        var random = SeededRandom(seed: seed)
        var body = PullPlan.Body()
        body.isDigestNamed = isDigestNamed
        body.fallsBack = []
        sources = []
        for _ in 0..<Int.random(in: 1...3, using: &random) {
            body.fallsBack.append(.random(using: &random))
            sources.append(
                Source(
                    build: isDigestNamed ? 0 : .random(in: 0...1, using: &random),
                    hasValidator: .random(using: &random), knowsRanges: .random(using: &random),
                    knowsIfRange: .random(using: &random)))
        }
        body.asksPeers = .random(using: &random)
        body.asksPeersLast = .random(in: 0..<4, using: &random) == 0
        body.fillLimit = .random(in: 0...2 * Self.size, using: &random)
        body.firstByte = max(0, .random(in: -Self.size..<Self.size, using: &random))
        plan = SteppedPlan(body)
        (self.seed, self.random, self.isDigestNamed) = (seed, random, isDigestNamed)
    }

    /// - Returns: whether the body came to its end.
    mutating func run() -> Bool {
        var event = SteppedPlan.Outcome.start()
        for _ in 0..<5000 {
            _ = plan.next(event, isWanted: !happens(1, in: 20), after: .milliseconds(10))
            if happens(1, in: 10) { want() }
            switch plan.step {
            case .askPeers: event = askPeers()
            case .fetchFromPeers: event = fetchFromPeers()
            case .ask(let ask): event = open(ask)
            case .begin:
                isRelayed = happens(1, in: 20)
                event = isRelayed ? .refused : .done
            case .compare(let end): event = compare(upTo: Int(end / Self.part))
            case .read(let range): event = read(at: range.lowerBound)
            case .wait, .waitForSlot, .drop: event = .done
            case .waitForDemand: event = happens(1, in: 3) ? .timedOut : .done
            case .finish(let size):
                #expect(size == Self.size && !parts.contains(nil), "a part is missing: seed \(seed)")
                #expect(Set(parts).count == 1, "it is of two builds: seed \(seed)")
                return true
            case .giveUp(.unexpected(let kind, let state)):
                Issue.record("\(kind) in \(state): seed \(seed)")
                return false
            case .giveUp: return false
            }
            let sure = min(front, plan.plan.sureEnd.map { Int($0 / Self.part) } ?? front)
            #expect(Set(parts[..<sure]).count <= 1, "readers get two builds: seed \(seed)")
        }
        Issue.record("it goes on for ever: seed \(seed)")
        return false
    }

    private mutating func happens(_ count: Int, in all: Int) -> Bool {
        Int.random(in: 0..<all, using: &random) < count
    }

    private var front: Int { parts.firstIndex { $0 == nil } ?? parts.count }

    // MARK: nodes

    private mutating func askPeers() -> SteppedPlan.Outcome {
        if happens(1, in: 10) { return .passedOver(isLeased: happens(1, in: 2)) }
        guard happens(1, in: 2) else {
            return .notOffered(isLeased: happens(1, in: 2), isBusy: happens(1, in: 4))
        }
        node = isDigestNamed ? 0 : .random(in: 0...1, using: &random)
        return .offered(size: Self.size, digest: happens(1, in: 2) ? Digest(of: [UInt8(node)]) : nil)
    }

    private mutating func fetchFromPeers() -> SteppedPlan.Outcome {
        var missing = parts.indices.filter { parts[$0] == nil }
        if !isRelayed { missing.shuffle(using: &random) }
        let brought = missing.prefix(max(0, .random(in: -20...Self.count, using: &random)))
        for part in brought { parts[part] = node }
        if happens(1, in: 6) {
            return .outpaced(contiguousEnd: Int64(front) * Self.part, gained: !brought.isEmpty)
        }
        return .stopped(
            contiguousEnd: Int64(front) * Self.part, gained: !brought.isEmpty, isBusy: happens(1, in: 8))
    }

    // MARK: sources

    private mutating func open(_ ask: SourcePlan.Attempt) -> SteppedPlan.Outcome {
        if happens(1, in: 4) {
            return .failed(
                .refused(UpstreamErrorResponse(upstream: "a", status: happens(1, in: 2) ? 404 : 503)))
        }
        if !isDigestNamed, happens(1, in: 10) { sources[ask.source].build = 1 - sources[ask.source].build }
        let source = sources[ask.source]
        let isSame = ask.validator == nil || !source.knowsIfRange || ask.validator == source.validator
        let start = source.knowsRanges && isSame ? ask.from : 0
        answer = (ask.source, source.build, Int(start / Self.part))
        return .answered(offset: start, total: Self.size, validator: source.validator)
    }

    private mutating func compare(upTo end: Int) -> SteppedPlan.Outcome {
        if happens(1, in: 6) { return .failed(Self.cut) }
        guard parts[..<end].allSatisfy({ $0 == answer.build }) else { return .differs }
        answer.next = end
        let validator = sources[answer.source].hasValidator ? "\(answer.build)" : nil
        return .answered(offset: Int64(end) * Self.part, validator: validator)
    }

    private mutating func read(at offset: Int64) -> SteppedPlan.Outcome {
        #expect(Int64(answer.next) * Self.part == offset, "bytes are put elsewhere: seed \(seed)")
        if answer.next == parts.count { return .ended }
        if happens(1, in: 8) { return .failed(Self.cut) }
        if !isRelayed, happens(1, in: 60) {
            isRelayed = true
            return .refused
        }
        if let cached = parts[answer.next], cached != answer.build { return .differs }
        parts[answer.next] = answer.build
        answer.next += 1
        return .received(
            end: Int64(answer.next) * Self.part,
            present: Int64(isRelayed ? answer.next : front) * Self.part, lostLease: happens(1, in: 30))
    }

    /// A reader wants a part that is not there.
    private mutating func want() {
        let wanted = Int.random(in: 0..<parts.count, using: &random)
        let range = Int64(wanted) * Self.part..<Int64(wanted + 1) * Self.part
        guard parts[wanted] == nil, var source = plan.plan.rangeSources,
            plan.handle(.wantsRange(range)).contains(.fetchRange(range))
        else { return }
        let front = answer
        defer { answer = front }
        while case .ask(let ask) = source.next(from: range.lowerBound, now: plan.now) {
            switch open(ask) {
            case .answered(range.lowerBound, _, let validator) where source.accepts(validator):
                parts[wanted] = answer.build
                plan.handle(.rangeEnded(range, hasFailed: false))
                return
            case .failed(let failure): source.failed(failure)
            default: source.differs()
            }
        }
        plan.handle(.rangeEnded(range, hasFailed: true))
    }
}
