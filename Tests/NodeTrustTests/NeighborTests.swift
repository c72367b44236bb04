import Gossip
import Testing

@testable import NodeTrust

@Suite struct NeighborTests {
    private static let retry = NeighborCheck.Step.retry(after: .milliseconds(500))
    private static let met = NeighborCheck.Step.met(settling: .milliseconds(1700))

    /// Each probe has its time in seconds. All but the last must be retried.
    @Test(
        arguments: [
            ([(2, .unreachable)], .unreachable),
            ([(0, .gossiping)], met),
            ([(0, .rejected), (30, .rejected), (31, .connected), (32, .gossiping)], met),
            ([(0, .rejected), (89, .rejected)], retry),
            ([(0, .rejected), (90, .rejected)], .timedOut),
            ([(0, .rejected), (1, .unreachable), (2, .gossiping)], met),
            ([(0, .rejected), (1, .unreachable), (3, .unreachable)], .unreachable),
            ([(0, .connected), (19, .connected), (20, .connected)], .timedOut),
            ([(0, .rejected), (60, .connected), (79, .connected)], retry),
            ([(0, .rejected), (85, .connected), (90, .connected)], .timedOut),
        ] as [([(Int, NeighborCheck.Probe)], NeighborCheck.Step)])
    func onlyARunningNeighborIsAwaited(probes: [(Int, NeighborCheck.Probe)], last: NeighborCheck.Step) {
        var check = NeighborCheck()
        let steps = probes.map { check.next(after: $1, elapsed: .seconds($0)) }
        #expect(steps == Array(repeating: Self.retry, count: probes.count - 1) + [last])
    }

    @Test func eachUnknownKeyCausesOneRequest() throws {
        let start = ContinuousClock.now
        var unknown = UnknownKeys()
        let key = try NodeKey.generate().id
        let answers = [0, 1, 86_400].map { unknown.shouldAsk(about: key, now: start + .seconds($0)) }
        #expect(answers == [true, false, false])
    }

    @Test func manyUnknownKeysAreRateLimited() throws {
        let start = ContinuousClock.now
        var unknown = UnknownKeys()
        let keys = try (0...UnknownKeys.limit).map { _ in try NodeKey.generate().id }
        let answers = keys.map { unknown.shouldAsk(about: $0, now: start) }
        #expect(answers == Array(repeating: true, count: UnknownKeys.limit) + [false])
        let later = [3599, 3600].map {
            unknown.shouldAsk(about: keys[UnknownKeys.limit], now: start + .seconds($0))
        }
        #expect(later == [false, true])
    }
}
