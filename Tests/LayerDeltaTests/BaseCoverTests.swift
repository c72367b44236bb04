import Testing

@testable import LayerDelta

@Suite("The choice of bases by content")
struct BaseCoverTests {
    private func sketch(_ samples: Range<UInt32>, ceiling: UInt32 = .max) -> LayerSketch {
        LayerSketch(samples: Array(samples), ceiling: ceiling)
    }

    /// The target has the samples 0..<1000, and 1000 bytes.
    private func cover(_ bases: (sketch: LayerSketch, size: Int64)...) -> BaseCover {
        var cover = BaseCover(of: sketch(0..<1000), size: 1000, effort: .normal)
        for (number, base) in bases.enumerated() {
            cover.add(number, base.sketch, size: base.size, rank: .related, wasRead: true)
        }
        return cover
    }

    @Test func redundantAndExpensiveBasesAreLeftOut() {
        let found = cover(
            (sketch(0..<300), 300), (sketch(300..<990), 700), (sketch(400..<900), 500),
            (sketch(990..<1000), 5000))
        #expect(found.choose(limit: 32) == [1, 0])
        #expect(found.choose(limit: 1) == [1])
    }

    @Test func aThinnedSketchStandsForItsWholeLayer() {
        #expect(
            cover((sketch(0..<250, ceiling: 249), 9000), (sketch(200..<260), 60)).choose(limit: 32) == [0])
    }

    @Test func readingStopsWhenTheTargetIsCoveredOrTheBudgetIsUsedUp() {
        #expect(cover().isWorthReading(size: 5000, rank: .other))
        #expect(!cover((sketch(0..<950), 1000)).isWorthReading(size: 1000, rank: .related))
        #expect(!cover((sketch(2000..<3000), 5000)).isWorthReading(size: 5000, rank: .other))
    }
}
