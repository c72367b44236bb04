import Testing

@testable import Bandwidth

@Suite struct BackgroundWindowTests {
    /// A fluid model of one bottleneck. Bytes beyond the bandwidth-delay product wait in its queue.
    private struct Link {
        /// Bytes per second.
        var capacity: Double
        var base: Double
        /// The delay that other traffic causes.
        var foreignDelay = 0.0
        var now = 0.0
        var shares: [Int]
        var window: BackgroundWindow

        init(bits: Double, base: Double, connections: Int = 4) {
            capacity = bits / 8
            self.base = base
            shares = Array(repeating: 14480, count: connections)
            window = BackgroundWindow(.receiving, base: base, now: 0)
        }

        /// Returns the share of the capacity that was used, and the highest delay.
        @discardableResult
        mutating func run(for seconds: Double) -> (use: Double, delay: Double) {
            let (step, end) = (0.02, now + seconds)
            var (bytes, delay) = (0.0, 0.0)
            while now < end {
                now += step
                let inFlight = Double(shares.reduce(0, +))
                let roundTrip = max(base + foreignDelay, inFlight / capacity)
                let delivered = step * inFlight / roundTrip
                bytes += delivered
                delay = max(delay, roundTrip - base)
                for connection in shares.indices {
                    let sample = BackgroundWindow.Sample(
                        connection: connection, bytes: Int(delivered) / shares.count, roundTrip: roundTrip,
                        segmentSize: 1448)
                    shares[connection] = window.update(sample, now: now)
                }
            }
            return (bytes / capacity / seconds, delay)
        }
    }

    @Test(arguments: [
        (2e6, 0.04, 4), (2e6, 0.04, 1), (2e6, 0.6, 4), (50e6, 0.6, 1), (1e9, 0.001, 4), (1e9, 0.1, 4),
    ])
    func fillsLinkWithShortQueueThatDoesNotCreep(bits: Double, base: Double, connections: Int) {
        var link = Link(bits: bits, base: base, connections: connections)
        link.run(for: 15)
        let result = link.run(for: 200)
        #expect(result.use > 0.9)
        #expect(result.delay < 0.1)
    }

    @Test func keepsTwoSegmentsPerConnectionOnThinLink() {
        var link = Link(bits: 128e3, base: 0.1)
        link.run(for: 15)
        let result = link.run(for: 200)
        #expect(result.use > 0.99)
        #expect(result.delay < 0.8)
    }

    @Test func yieldsToOtherTrafficAndReturns() {
        var link = Link(bits: 10e6, base: 0.04)
        link.run(for: 21)
        link.foreignDelay = 0.3
        link.run(for: 8)
        #expect(link.run(for: 10).use < 0.1)
        link.foreignDelay = 0
        link.run(for: 5)
        #expect(link.run(for: 10).use > 0.9)
    }

    @Test(arguments: [(0.04, 0.3), (0.3, 0.04)])
    func followsRouteChange(from old: Double, to new: Double) {
        var link = Link(bits: 10e6, base: old)
        link.run(for: 25)
        link.base = new
        link.run(for: 40)
        let result = link.run(for: 60)
        #expect(result.use > 0.9)
        #expect(result.delay < 0.1)
    }
}
