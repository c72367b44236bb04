import Testing

@testable import Deflate
@testable import StoreTestSupport

@Suite("Ranked hash chains")
struct RankedChainsTests {
    @Test(arguments: [1, 4, 128])
    func findsSameMatchesAsSingleChain(tries: Int) throws {
        // Two symbols give long chains, so the limit on candidates decides. The input is longer than the ring.
        let input = SampleBytes.make(seed: 3, count: 60_000) + randomBytes(20_000, seed: 5).map { $0 & 1 }
        let (ranked, single) = (RankedChains<GoPositionHash>(), HashChains<GoPositionHash>())
        defer {
            ranked.free()
            single.free()
        }
        ranked.clear()
        var (inserted, matches, differences) = (0, 0, 0)
        try input.withUnsafeBufferPointer { buffer in
            let bytes = try #require(buffer.baseAddress)
            for position in 0..<input.count - 3 {
                let (room, lowest) = (min(258, input.count - position), max(0, position - 32_768))
                ranked.insert(from: inserted, to: position + room - 3, bytes)
                inserted = position + room - 3
                let first = single.note(position, bytes)
                var expected = (length: 3, distance: 0)
                if first >= lowest {
                    expected = single.search(
                        bytes, position, first, lowest: lowest, room: room, nice: 32, tries: tries)
                }
                var found = ranked.search(
                    bytes, at: position, longerThan: 3, lowest: lowest, room: room, nice: 32, tries: tries)
                if found.length == 4, found.distance > 4096 { found = (3, 0) }
                if found != expected { differences += 1 }
                if found.distance > 0 { matches += 1 }
            }
        }
        #expect(differences == 0)
        #expect(matches > 19_000)
    }
}
