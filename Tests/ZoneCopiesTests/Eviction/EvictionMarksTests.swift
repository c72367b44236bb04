import CopyPlacement
import Testing

@Suite struct EvictionMarksTests {
    /// Two nodes that have one item. Each marks it, asks the other and then drops or keeps it.
    private struct Pair {
        var marks = [EvictionMarks(), EvictionMarks()]
        var has = [true, true]
        var isPromised = [false, false]
        var steps = [0, 0]

        mutating func step(_ node: Int) {
            let other = 1 - node
            switch steps[node] {
            case 0: marks[node].mark(7)
            case 1: isPromised[node] = marks[other].promise(7, outranksAsker: other == 0) && has[other]
            case 2: isPromised[node] = isPromised[node] && marks[node].commit(7)
            case 3: has[node] = !isPromised[node]
            default: marks[node].clear(7)
            }
            steps[node] += 1
        }

        /// The holders at the end of every possible order of the remaining steps.
        var outcomes: Set<[Bool]> {
            let ready = [0, 1].filter { steps[$0] < 5 }
            return ready.reduce(ready.isEmpty ? [has] : []) { all, node in
                var next = self
                next.step(node)
                return all.union(next.outcomes)
            }
        }
    }

    @Test func noOrderOfStepsDropsBothCopies() {
        let outcomes = Pair().outcomes
        #expect(!outcomes.contains([false, false]))
        #expect(outcomes.isSuperset(of: [[true, false], [false, true]]))
    }

    @Test func theHigherRankKeepsAnItemThatBothHaveMarked() {
        var pair = Pair()
        for node in [0, 1, 0, 1, 0, 1, 0, 1] { pair.step(node) }
        #expect(pair.has == [true, false])
    }
}
