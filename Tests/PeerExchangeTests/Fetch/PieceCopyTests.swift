import Gossip
import PeerExchange
import Testing

@Suite("Copying partial pieces") struct PieceCopyTests {
    private let piece = PeerExchange.pieceLength

    @Test func copiesSlowPieceAsItGrows() {
        var copy = PieceCopy(size: 3 * piece)
        let start = GossipTime()
        let front = piece + 100_000
        var asked = copy.next([0..<front], now: start)
        #expect(asked == nil)
        asked = copy.next([0..<front], now: start + .seconds(2))
        #expect(asked == piece..<front)
        asked = copy.next([0..<front + 50_000], now: start + .seconds(2))
        #expect(asked == nil, "one question at a time")
        copy.record([UInt8](repeating: 1, count: 100_000), at: piece, now: start + .seconds(2))
        asked = copy.next([0..<front + 50_000], now: start + .seconds(2))
        #expect(asked == front..<front + 50_000)
        copy.record(nil, at: front, now: start + .seconds(3))
        asked = copy.next([0..<front + 90_000], now: start + .seconds(3))
        #expect(asked == nil && copy.parts?.contiguousEnd == front)
        asked = copy.next([0..<2 * piece + 5], now: start + .seconds(9))
        #expect(asked == nil && copy.parts?.count == 0)
    }

    @Test func copiesNothingWithoutPartialPiecePrefix() {
        var copy = PieceCopy(size: 3 * piece)
        for present in [[], [0..<piece], [0..<3 * piece], [piece + 7..<piece + 90_000]] as [[Range<Int64>]] {
            for second in 0..<3 {
                let asked = copy.next(present, now: GossipTime() + .seconds(second))
                #expect(asked == nil, "\(present)")
            }
        }
    }
}
