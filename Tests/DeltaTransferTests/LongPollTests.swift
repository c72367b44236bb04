import DeltaTransfer
import ServerTesting
import Testing
import Upstream

struct LongPollTests {
    @Test func waitsOnlyAfterAnImmediateReply() async throws {
        let clock = ManualClock()
        let polling = Task {
            var poll = LongPoll(clock: clock)
            try await poll.waitForTurn()
            clock.advance(by: .seconds(2))
            try await poll.waitForTurn()
            clock.advance(by: .milliseconds(5))
            try await poll.waitForTurn()
        }
        try await clock.waitForSleeper(dueIn: .milliseconds(15))
        polling.cancel()
        await #expect(throws: UpstreamFailure.cancelled) { try await polling.value }
    }
}
