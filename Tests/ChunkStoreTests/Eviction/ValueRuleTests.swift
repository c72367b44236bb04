import ChunkStore
import Testing

@Suite("Value of a copy")
struct ValueRuleTests {
    private static let hour: Int64 = 3_600_000

    private func value(
        _ standing: CopyStanding, hoursAgo: Int64, pulls: Double = 1,
        by rule: ValueRule = ValueRule(copies: 2)
    ) -> CopyValue {
        rule.value(of: ContentUse(last: -hoursAgo * Self.hour, count: pulls), as: standing, at: 0)
    }

    @Test func twoCopiesOfTheLastDayOutrankAllOlderContent() {
        #expect(value(.secondary, hoursAgo: 24).displaces(value(.only, hoursAgo: 25)))
        #expect(value(.secondary, hoursAgo: 24).displaces(value(.only, hoursAgo: 37, pulls: 64)))
    }

    @Test func frequencyDecidesWithinTheLastDay() {
        #expect(value(.only, hoursAgo: 23).displaces(value(.secondary, hoursAgo: 0)))
        #expect(value(.secondary, hoursAgo: 1, pulls: 2).displaces(value(.only, hoursAgo: 0)))
    }

    @Test func aScanDoesNotDisplaceADailyPullThatIsLate() {
        let daily = (1...7).reduce(ContentUse(last: 0)) { $0.adding(1, at: $1 * 24 * Self.hour) }
        #expect(value(.secondary, hoursAgo: 30, pulls: daily.count) > value(.only, hoursAgo: 0))
    }

    @Test func furtherCopiesAreDiscounted() {
        for hours: Int64 in [0, 10, 100] {
            let values = [CopyStanding.surplus, .secondary, .only].map { value($0, hoursAgo: hours) }
            #expect(zip(values, values.dropFirst()).allSatisfy { $0 < $1 })
        }
        #expect(value(.surplus, hoursAgo: 0, pulls: 64) < value(.secondary, hoursAgo: 24))
        #expect(value(.secondary, hoursAgo: 48) < value(.only, hoursAgo: 240))
        #expect(value(.primary, hoursAgo: 0, pulls: 9, by: ValueRule(copies: 1)) < value(.only, hoursAgo: 9))
    }

    @Test func noSpareDisplacesWhatCannotBeFetchedAgain() {
        let rule = ValueRule(copies: 2, isCutOff: true)
        #expect(value(.primary, hoursAgo: 0, pulls: 64, by: rule) < value(.only, hoursAgo: 9000, by: rule))
        #expect(value(.only, hoursAgo: 1, by: rule).displaces(value(.only, hoursAgo: 9000, by: rule)))
    }

    @Test func aClockThatCatchesUpDoesNotShortenTheDay() {
        #expect(value(.secondary, hoursAgo: 47, by: ValueRule(copies: 2, isClockFast: true)).tier == .inUse)
        #expect(value(.secondary, hoursAgo: 47).tier == .earlier)
    }

    @Test func similarCopiesDoNotDisplaceEachOther() {
        #expect(!value(.only, hoursAgo: 200).displaces(value(.only, hoursAgo: 300)))
        #expect(value(.only, hoursAgo: 200).displaces(value(.only, hoursAgo: 500)))
        #expect(!value(.only, hoursAgo: 1).displaces(value(.only, hoursAgo: 1)))
    }

    @Test func mergingTheSameAccountAgainChangesNothing() {
        let frequent = ContentUse(last: 0, count: 8)
        let recent = ContentUse(last: 72 * Self.hour)
        let merged = frequent.merged(with: recent)
        #expect(merged == ContentUse(last: 72 * Self.hour, count: 4))
        #expect(merged.merged(with: frequent) == merged && recent.merged(with: frequent) == merged)
    }
}
