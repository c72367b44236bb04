import Support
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

    @Test func onlyFastServingCountsAsBusy() {
        let served = Watched(5_000_000)
        var load = ClientLoad(servedBytes: { served.value }, now: second)
        var samples: [Bool] = []
        for (bytes, tenths) in [(900_000, 20), (1_100_000, 30), (200_000, 30), (0, 31), (0, 40)] {
            served.update { $0 += bytes }
            samples.append(load.sample(now: UInt64(tenths) * second / 10))
        }
        #expect(samples == [false, true, false, true, false])
    }

    @Test func workWaitsUntilClientsAreQuiet() async {
        let throttle = Throttle(budget: CPUBudget())
        let served = Watched(0)
        let start = monotonicNanoseconds()
        throttle.yield(
            to: ClientLoad(servedBytes: { served.value }, now: start - second), pause: .milliseconds(300))
        served.update { $0 = 1 << 40 }
        await Thread.run { _ = throttle.spend(1) }
        #expect(monotonicNanoseconds() - start >= 300_000_000)
    }
}
