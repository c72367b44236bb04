import Support
import Testing

@Suite("Exponential backoff")
struct BackoffTests {
    @Test func doublesUpToMaximumUntilReset() {
        var backoff = Backoff(initial: .seconds(1), maximum: .seconds(5))
        let seconds = (0..<5).map { _ in backoff.next().components.seconds }
        #expect(seconds == [1, 2, 4, 5, 5])
        #expect(backoff.failures == 5)
        backoff.reset()
        #expect(backoff.current == .seconds(1))
    }

    @Test func clampsAnyNumberOfDoublings() {
        let backoff = Backoff(initial: .nanoseconds(1), maximum: .seconds(86_400))
        #expect(backoff.delay(doublings: -1) == backoff.initial)
        #expect(backoff.delay(doublings: .max) == backoff.maximum)
        #expect(Backoff(initial: .zero, maximum: .seconds(1)).delay(doublings: .max) == .zero)
    }

    @Test func maximumLimitsFirstDelay() {
        #expect(Backoff(initial: .seconds(9), maximum: .seconds(2)).current == .seconds(2))
    }
}
