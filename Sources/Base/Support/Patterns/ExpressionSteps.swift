import Synchronization

/// A regular expression compiled to NFA instructions, called steps (Thompson 1968). The ordered search is
/// that of RE2's `BitState`: each step runs at most once per text position.
struct ExpressionSteps: Sendable {
    /// The maximum number of steps. Counted repetitions are expanded, and a larger expression is rejected.
    static let limit = 8192

    private enum Step {
        case character(CharacterSet)
        /// A branch that prefers its first target.
        case either(Int, Int)
        case jump(Int)
        case start
        case end
        case wordEdge(isWanted: Bool)
        /// The steps between this one and `next` are matched as a separate subexpression.
        case inner(Inner, next: Int)
        case done
    }

    private enum Inner {
        case atomic
        case lookahead(isWanted: Bool)
    }

    private var steps: [Step] = []
    private var hasWordEdges = false

    init(_ node: ExpressionNode) throws(PatternSyntaxError) {
        try add(node)
        try append(.end)
        try append(.done)
    }

    /// The literal prefix of every match.
    var beginning: [UInt8] {
        var beginning: [UInt8] = []
        for step in steps {
            switch step {
            case .start: continue
            case .character(let set):
                guard let byte = set.only else { return beginning }
                beginning.append(byte)
            default: return beginning
            }
        }
        return beginning
    }

    // MARK: writing

    private mutating func append(_ step: Step) throws(PatternSyntaxError) {
        guard steps.count < Self.limit else {
            throw PatternSyntaxError(
                "its counted repetitions expand to more than \(Self.limit) steps; use * or + where the count does not matter"
            )
        }
        steps.append(step)
    }

    private mutating func add(_ node: ExpressionNode) throws(PatternSyntaxError) {
        switch node {
        case .character(let set): try append(.character(set))
        case .sequence(let nodes): for node in nodes { try add(node) }
        case .choice(let ways): try add(ways)
        case .repetition(let node, let least, let most, let isReluctant):
            try add(node, least: least, most: most, isReluctant: isReluctant)
        case .atomic(let node): try add(node, as: .atomic)
        case .lookahead(let node, let isWanted): try add(node, as: .lookahead(isWanted: isWanted))
        case .start: try append(.start)
        case .end: try append(.end)
        case .wordEdge(let isWanted):
            hasWordEdges = true
            try append(.wordEdge(isWanted: isWanted))
        }
    }

    private mutating func add(_ ways: [ExpressionNode]) throws(PatternSyntaxError) {
        var ends: [Int] = []
        for way in ways.dropLast() {
            let fork = steps.count
            try append(.either(fork + 1, fork + 1))
            try add(way)
            ends.append(steps.count)
            try append(.jump(0))
            steps[fork] = .either(fork + 1, steps.count)
        }
        if let last = ways.last { try add(last) }
        for end in ends { steps[end] = .jump(steps.count) }
    }

    private mutating func add(
        _ node: ExpressionNode, least: Int, most: Int?, isReluctant: Bool
    ) throws(PatternSyntaxError) {
        func fork(_ into: Int, _ past: Int) -> Step {
            isReluctant ? .either(past, into) : .either(into, past)
        }
        var last = steps.count
        for _ in 0..<least {
            last = steps.count
            try add(node)
            // Repeating an empty expression has no effect.
            if steps.count == last { return }
        }
        guard let most else {
            if least > 0 {
                try append(fork(last, steps.count + 1))
            } else {
                try append(.done)
                try add(node)
                try append(.jump(last))
                steps[last] = fork(last + 1, steps.count)
            }
            return
        }
        var forks: [Int] = []
        for _ in least..<max(least, most) {
            forks.append(steps.count)
            try append(.done)
            try add(node)
        }
        for position in forks { steps[position] = fork(position + 1, steps.count) }
    }

    private mutating func add(_ node: ExpressionNode, as inner: Inner) throws(PatternSyntaxError) {
        let position = steps.count
        try append(.done)
        try add(node)
        try append(.done)
        steps[position] = .inner(inner, next: steps.count)
    }

    // MARK: matching

    func matches(_ text: String) -> Bool {
        var search = Search(text: Array(text.utf8), wordEdges: hasWordEdges ? Self.wordEdges(of: text) : [])
        return end(of: steps.indices, from: 0, &search) != nil
    }

    private struct Search {
        let text: [UInt8]
        let wordEdges: Set<Int>
        /// The memoized end positions of subexpression matches by step and position, or -1 for no match.
        var inner: [Int: Int] = [:]
    }

    /// Returns the end of the preferred match of `block` that begins at `start`.
    private func end(of block: Range<Int>, from start: Int, _ search: inout Search) -> Int? {
        let locations = search.text.count + 1
        var taken = [UInt64](repeating: 0, count: (block.count * locations + 63) / 64)
        var waiting = [(step: block.lowerBound, location: start)]
        while var (step, location) = waiting.popLast() {
            while true {
                let bit = (step - block.lowerBound) * locations + location
                if taken[bit >> 6] >> UInt64(bit & 63) & 1 != 0 { break }
                taken[bit >> 6] |= 1 << UInt64(bit & 63)
                switch steps[step] {
                case .done: return location
                case .jump(let target):
                    step = target
                    continue
                case .either(let first, let second):
                    waiting.append((second, location))
                    step = first
                    continue
                case .inner(let inner, let next):
                    guard let end = self.end(of: inner, step + 1..<next, at: location, &search) else { break }
                    (step, location) = (next, end)
                    continue
                case .character(let set):
                    guard location < search.text.count, set.contains(search.text[location]) else { break }
                    (step, location) = (step + 1, location + 1)
                    continue
                case .start:
                    guard location == 0 else { break }
                    step += 1
                    continue
                case .end:
                    guard location == search.text.count else { break }
                    step += 1
                    continue
                case .wordEdge(let isWanted):
                    guard search.wordEdges.contains(location) == isWanted else { break }
                    step += 1
                    continue
                }
                // This branch has failed.
                break
            }
        }
        return nil
    }

    private func end(of inner: Inner, _ block: Range<Int>, at position: Int, _ search: inout Search) -> Int? {
        let key = block.lowerBound * (search.text.count + 1) + position
        let known = search.inner[key]
        let found = known ?? end(of: block, from: position, &search) ?? -1
        if known == nil { search.inner[key] = found }
        return switch inner {
        case .atomic: found < 0 ? nil : found
        case .lookahead(let isWanted): (found >= 0) == isWanted ? position : nil
        }
    }

    // `Regex` is not Sendable because it may contain closures, but it can be shared behind a lock.
    private static let wordEdge = Mutex(try? Regex(#"\b"#))

    /// Returns the Unicode word boundaries, which treat `1.27` as one word.
    private static func wordEdges(of text: String) -> Set<Int> {
        let ranges = wordEdge.withLock { edge in edge.map { text.ranges(of: $0) } ?? [] }
        return Set(ranges.map { text.utf8.distance(from: text.startIndex, to: $0.lowerBound) })
    }
}
