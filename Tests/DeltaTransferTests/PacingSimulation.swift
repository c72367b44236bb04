import FetchPlanning
import Gossip

@testable import DeltaTransfer

/// A model of one pull. Plain bytes and the delta share the link equally, and rebuilt bytes appear in steps of 512 KiB.
struct PacingSimulation {
    var size = 25e6
    var megabits: Double
    var roundTrip = 0.03
    /// The seconds until the sender has the first bytes of the delta.
    var startup = 1.0
    /// In bytes of the layer per second.
    var rebuildRate = 15e6
    /// The size of the delta divided by that of the layer.
    var share = 0.05
    /// If set, the seed of pauses of up to 0.2 s, in which the site neither reads nor rebuilds. They take half of the time.
    var jitter: UInt64?

    static var grid: [Self] {
        func vary(_ cases: [Self], _ key: WritableKeyPath<Self, Double>, _ values: [Double]) -> [Self] {
            cases.flatMap { base in
                values.map { value in
                    var changed = base
                    changed[keyPath: key] = value
                    return changed
                }
            }
        }
        var cases = vary([Self(megabits: 0)], \.megabits, [35, 50, 100, 200, 500, 1000])
        cases = vary(vary(cases, \.roundTrip, [0.001, 0.03, 0.1]), \.size, [6e6, 25e6, 100e6])
        cases = vary(vary(cases, \.startup, [0.2, 3, 1000]), \.rebuildRate, [2e6, 6e6, 30e6])
        return vary(cases, \.share, [0.01, 0.3, 1])
    }

    private var rate: Double { megabits * 1e6 / 8 }
    var plainTime: Double { roundTrip + size / rate }

    /// Returns the duration of the pull, and the bytes over the link as a share of the layer.
    func run() -> (time: Double, share: Double) {
        let tick = 0.02
        var pacer = Pacer(range: 0..<Int64(size), roundTrip: roundTrip)
        var estimate: RateEstimate?
        var now = Pacer.Progress(time: roundTrip + Double(ProbeResult.size) / rate, offset: 0)
        var stream: (start: Double, end: Double)?
        var (deltaStart, received, rebuilt, crossed) = (Double.infinity, 0.0, 0.0, 0.0)
        var random = jitter
        var pauseEnd = 0.0
        var unread = 0
        while now.offset < Int64(size) {
            random = random.map { $0 &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407 }
            if now.time >= pauseEnd, let draw = random.map({ $0 >> 33 }), draw % 5 == 0 {
                pauseEnd = now.time + Double(draw / 5 % 200) / 1000
            }
            let isRunning = now.time >= pauseEnd
            let step = isRunning ? pacer.next(now) : pacer.step
            if step != .measure { deltaStart = min(deltaStart, now.time + startup + 2 * roundTrip) }
            if step == .delta {
                stream = nil
            } else if stream.map({ Double(now.offset) - $0.end > 1e6 }) ?? true {
                let handshake = step == .measure ? 0 : roundTrip
                stream = (now.time + roundTrip + handshake, Double(now.offset))
                estimate = nil
            }
            let isStreaming = now.time >= (stream?.start ?? .infinity)
            var capacity = rate * tick
            now.time += tick
            if step != .plain, now.time >= deltaStart {
                let count = min(size * share - received, isStreaming ? capacity / 2 : capacity)
                (received, crossed, capacity) = (received + count, crossed + count, capacity - count)
                rebuilt = min(received / share, rebuilt + (isRunning ? rebuildRate * tick : 0))
                now.deltaBytes = Int64(received)
                now.rebuilt = rebuilt > size - 1 ? Int64(size) : Int64(rebuilt) & ~0x7_ffff
            }
            if isStreaming {
                stream?.end += capacity
                crossed += capacity
                unread += Int(rate * tick)
            }
            if isStreaming, isRunning {
                let time = GossipTime() + .seconds(now.time)
                if estimate == nil {
                    estimate = RateEstimate()
                    estimate?.begin(roundTrip: .seconds(roundTrip), now: time)
                } else {
                    estimate?.received(Int64(unread), now: time)
                }
                now.linkRate = estimate?.steady?.rate ?? now.linkRate
                unread = 0
            }
            now.offset = max(now.offset, now.rebuilt, Int64(stream?.end ?? 0))
        }
        return (now.time, crossed / size)
    }
}
