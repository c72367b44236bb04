import Support
import Testing

@Suite("Collection utilities")
struct CollectionTests {
    @Test func countedSetKeepsElementUntilLastRemoval() {
        var set = CountedSet<String>()
        set.insert("a")
        set.insert("a")
        let wasAbsent = (0..<3).map { _ in set.remove("a") }
        #expect(wasAbsent == [false, true, true])
        #expect(set.isEmpty)
        // The surplus removal does not count against a later insertion.
        set.insert("a")
        #expect(set.contains("a"))
    }

    @Test func batchesCoverArrayInOrder() {
        let expected: [ArraySlice<Int>] = [[1, 2], [3, 4], [5]]
        #expect(Array(1...5).batches(of: 2) == expected)
        #expect([Int]().batches(of: 2).isEmpty)
    }
}
