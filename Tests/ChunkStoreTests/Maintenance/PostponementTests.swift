import Testing

@testable import ChunkStore

@Suite struct PostponementTests {
    private let second: UInt64 = 1_000_000_000

    @Test func repeatedRequestsExtendThePauseToTwoMinutes() {
        var pause = Postponement()
        pause.extend(by: .seconds(5), now: 1000 * second)
        #expect(pause.end == 1005 * second)
        for now in UInt64(1001)...1300 { pause.extend(by: .seconds(5), now: now * second) }
        #expect(pause.end == 1120 * second)
        pause.extend(by: .seconds(5), now: 1306 * second)
        #expect(pause.end == 1311 * second)
    }
}
