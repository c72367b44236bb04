import PullThrough
import Testing

@Suite struct HoldbackTests {
    @Test func theLastBytesAreHeldBack() {
        #expect(Holdback(total: 1_000_000).limit(contiguousEnd: 10) == 1_000_000 - Holdback.limit)
        #expect(Holdback(total: 10).limit(contiguousEnd: 10) == 0)
        #expect(Holdback(total: nil).limit(contiguousEnd: 100_000) == 100_000 - Holdback.limit)
        #expect(Holdback(total: nil).limit(contiguousEnd: 5) == 0)
    }
}
