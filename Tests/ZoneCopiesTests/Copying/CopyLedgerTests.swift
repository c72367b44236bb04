import PullThrough
import Testing
import ZoneCopies

@Suite struct CopyLedgerTests {
    private let start = ContinuousClock.now

    /// Offers an item whenever the ledger allows it, and returns the seconds between the offers.
    private func pauses(after outcome: CopyOutcome, count: Int) throws -> [Int64] {
        var (ledger, now) = (CopyLedger(), start)
        return try (0..<count).map { _ in
            #expect(ledger.standingOutcome(of: 1, for: .replacement, now: now) == nil)
            let entry = ledger.note(outcome, of: 1, for: .replacement, now: now)
            let retry = try #require(entry).retry
            defer { now = retry }
            return (retry - now).components.seconds
        }
    }

    @Test func repeatedOutcomesDelayTheNextOffer() throws {
        #expect(try pauses(after: .refused, count: 3) == [60, 120, 240])
        #expect(try pauses(after: .failed, count: 3) == [15, 30, 60])
        #expect(try pauses(after: .stored, count: 4) == [0, 0, 60, 120])
    }

    @Test func aLackOfRoomDoesNotHoldUpNewContent() {
        var ledger = CopyLedger()
        ledger.note(.noRoom, of: 1, for: .replacement, now: start)
        ledger.note(.refused, of: 2, for: .new, now: start)
        #expect(ledger.standingOutcome(of: 1, for: .replacement, now: start)?.outcome == .noRoom)
        #expect(ledger.standingOutcome(of: 1, for: .new, now: start) == nil)
        #expect(ledger.standingOutcome(of: 2, for: .new, now: start)?.outcome == .refused)
    }

    @Test func equalAnswersAreNotOfferedBackAndForth() {
        var ledger = CopyLedger()
        for _ in 0..<3 { ledger.note(.held, of: 1, for: .new, now: start) }
        #expect(ledger.standingOutcome(of: 1, for: .new, now: start)?.outcome == .held)
        #expect(ledger.standingOutcome(of: 1, for: .urgent, now: start) == nil)
    }

    @Test(arguments: [(CopyOutcome.failed, 6), (.refused, 0), (.superseded, 0)])
    func anIdleZoneStopsRepeatingAnOffer(outcome: CopyOutcome, repetitions: Int) {
        var ledger = CopyLedger()
        let entries = (0..<20).map { _ in ledger.note(outcome, of: 1, for: .replacement, now: start) }
        #expect(entries.count { $0?.isRepeated == true } == repetitions)
    }

    @Test func aWithdrawalLastsForADayOrUntilTheNameReturns() {
        var ledger = CopyLedger()
        for name: UInt64 in [1, 2] { ledger.withdraw(name, now: start) }
        ledger.restore(2)
        #expect(ledger.isWithdrawn(1, now: start + .seconds(86_399)))
        #expect(!ledger.isWithdrawn(1, now: start + .seconds(86_400)))
        #expect(!ledger.isWithdrawn(2, now: start))
    }
}
