import FetchPlanning
import Gossip

/// What a short reply of padding says about a link.
enum ProbeResult: Sendable {
    case slow, fast
    /// The reply was slow, but no slower than TCP's slow start makes it on a fast link.
    case inconclusive

    /// The size of the reply.
    static let size = 96 << 10
    /// The bytes that a traffic shaper may let through at once. They are not timed.
    private static let burst = 64 << 10

    /// - Parameters:
    ///   - parts: the parts of the reply, each with its time since the request.
    ///   - isWhole: whether the reply is delivered in one piece, so that it is timed from the request.
    ///   - slowRate: the bytes per second below which a link is slow.
    init(of parts: [(count: Int, time: Duration)], isWhole: Bool, roundTrip: Duration, slowRate: Double) {
        var untimed = (bytes: 0, end: Duration.zero)
        var total = 0
        for part in parts {
            if !isWhole, total == 0 || total + part.count <= Self.burst {
                untimed = (total + part.count, part.time)
            }
            total += part.count
        }
        let end = parts.last?.time ?? .zero
        guard end - untimed.end > .seconds(Double(Self.size - Self.burst) / slowRate) else {
            self = .fast
            return
        }
        var sample = RateSample(
            start: GossipTime() + untimed.end, after: Int64(untimed.bytes), roundTrip: roundTrip)
        sample.add(Int64(total - untimed.bytes), now: GossipTime() + end)
        self = sample.isInSlowStart ? .inconclusive : .slow
    }
}
