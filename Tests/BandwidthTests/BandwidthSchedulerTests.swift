import Bandwidth
import Support
import Testing

/// A line that carries what `BandwidthScheduler` lets come: the first bytes of each answer a round trip after its turn, more of
/// them at once.
private struct SimulatedLine {
    struct Transfer {
        let flow: UInt64
        var priority = Flow.Priority.client
        /// When it begins.
        var start = Duration.zero
        /// Bytes that are still to come.
        var size: Int64
        /// Bytes that one read brings at most.
        var read: Int64 = 64 << 10
        var isLarge = false
        var stream: UInt64?
        var hasBegun = false
        /// When its bytes are there, after a turn.
        var arrival: Duration?
        var end: Duration?
    }

    private let origin = ContinuousClock.now
    private var shares: BandwidthScheduler
    private var pasts: [UInt64: BandwidthScheduler.Past] = [:]
    private(set) var now = Duration.zero
    var transfers: [Transfer]
    var roundTrip = Duration.milliseconds(20)
    private(set) var received: Int64 = 0

    init(rate: Int64, _ transfers: [Transfer]) {
        shares = BandwidthScheduler(rate: rate, now: origin)
        self.transfers = transfers
    }

    mutating func set(rate: Int64) { shares.set(rate: rate, now: origin + now) }

    /// Lets time pass in steps of a millisecond.
    mutating func run(until end: Duration) {
        while now < end, transfers.contains(where: { $0.end == nil }) {
            step()
            now += .milliseconds(1)
        }
    }

    private mutating func step() {
        let clock = origin + now
        for index in transfers.indices where transfers[index].end == nil {
            let transfer = transfers[index]
            if transfer.stream == nil, transfer.start <= now {
                let id = shares.begin(
                    for: transfer.flow, transfer.priority, isLarge: transfer.isLarge,
                    expecting: transfer.isLarge ? 64 << 10 : nil,
                    past: pasts[transfer.flow] ?? BandwidthScheduler.Past())
                transfers[index].stream = id
                shares.ask(id)
            }
            guard let id = transfer.stream, let arrival = transfer.arrival, arrival <= now else { continue }
            let count = min(transfer.size, transfer.read)
            shares.recordReceived(count, id, now: clock)
            received += count
            transfers[index].size -= count
            transfers[index].arrival = nil
            if transfers[index].size == 0 {
                transfers[index].end = now
                if let past = shares.end(id) { pasts[transfer.flow] = past }
            } else {
                shares.ask(id)
            }
        }
        while let id = shares.grant(now: clock) {
            guard let index = transfers.firstIndex(where: { $0.stream == id }) else { return }
            transfers[index].arrival = now + (transfers[index].hasBegun ? .zero : roundTrip)
            transfers[index].hasBegun = true
        }
    }
}

@Suite struct BandwidthSchedulerTests {
    @Test(
        arguments: [
            // One body at 64 kbit/s, at 8 Mbit/s, and at 200 Mbit/s.
            (8_000, 1, 200_000, 20), (1_000_000, 1, 6_000_000, 20), (25_000_000, 4, 25_000_000, 20),
            // Many small ones, over a satellite too.
            (8_000, 60, 2_000, 20), (125_000, 200, 20_000, 600), (1_000_000, 100, 60_000, 20),
        ] as [(Int64, Int, Int64, Int)])
    func throughputMatchesTheRateLimit(rate: Int64, count: Int, size: Int64, roundTrip: Int) {
        var line = SimulatedLine(
            rate: rate, (0..<count).map { .init(flow: UInt64($0), size: size) })
        line.roundTrip = .milliseconds(roundTrip)
        line.run(until: .seconds(3600))
        let average = Double(line.received) / (line.now / .seconds(1))
        #expect(line.received == Int64(count) * size)
        #expect(abs(average / Double(rate) - 1) < 0.05, "\(average) instead of \(rate) bytes a second")
    }

    @Test func transfersHaveEqualSharesHoweverManyStreamsEachHas() {
        var line = SimulatedLine(
            rate: 1_000_000,
            [.init(flow: 1, size: 100 << 20)] + (0..<7).map { _ in .init(flow: 2, size: 100 << 20) })
        line.run(until: .seconds(8))
        let first = (100 << 20) - line.transfers[0].size
        #expect(abs(Double(first) / Double(line.received) - 0.5) < 0.05)
    }

    @Test(
        arguments: [
            (8_000, 5, 1000, 1500), (8_000, 40, 1000, 1500), (1_000_000, 40, 20_000, 300),
            (1_000_000, 110, 20_000, 300),
        ] as [(Int64, Int, Int64, Int)])
    func smallBodyDoesNotWaitForLargeOnes(rate: Int64, count: Int, size: Int64, milliseconds: Int) throws {
        var line = SimulatedLine(
            rate: rate,
            (0..<count).map {
                .init(flow: UInt64($0), size: 100 << 20, read: min(64 << 10, rate / 2), isLarge: true)
            } + [1, 6].map { .init(flow: 1000 + $0, start: .seconds($0), size: size) })
        line.run(until: .seconds(7))
        for small in line.transfers.suffix(2) {
            let end = try #require(small.end)
            #expect(end - small.start < .milliseconds(milliseconds))
        }
        #expect(Double(line.received) < 7.5 * Double(rate))
    }

    @Test func endlessSmallBodiesLeaveAQuarterToLargeOnes() {
        var line = SimulatedLine(
            rate: 100_000,
            (0..<3).map { .init(flow: $0, start: .seconds($0), size: 100 << 20, isLarge: true) }
                + (0..<250).map { .init(flow: 10 + $0, start: .milliseconds(40 * $0), size: 5000) })
        line.run(until: .seconds(10))
        let shares = line.transfers.prefix(3).map { Double((100 << 20) - $0.size) / Double(line.received) }
        #expect(shares.reduce(0, +) > 0.2)
        #expect(shares.allSatisfy { $0 > 0.04 }, "\(shares)")
    }

    @Test func multipartTransferCountsAsNewOnlyOnce() throws {
        var line = SimulatedLine(
            rate: 1_000_000,
            [.init(flow: 1, size: 100 << 20), .init(flow: 2, size: 400_000, isLarge: true)])
        // The second one fetches the next part as soon as it has one.
        var brought: Int64 = 0
        while line.now < .seconds(10) {
            line.run(until: line.now + .milliseconds(1))
            guard line.transfers[1].end != nil else { continue }
            brought += 400_000
            line.transfers[1] = .init(flow: 2, start: line.now, size: 400_000, isLarge: true)
        }
        #expect(abs(Double(brought) / Double(line.received) - 0.5) < 0.1)
    }

    @Test(arguments: [0, 1_000_000] as [Int64])
    func prefetchYieldsToClientTraffic(rate: Int64) throws {
        var line = SimulatedLine(
            rate: rate,
            [
                .init(flow: 1, priority: .ahead, size: 1 << 40),
                .init(flow: 2, start: .seconds(5), size: 10_000_000),
            ])
        line.run(until: .seconds(5))
        let before = line.transfers[0].size
        #expect(before < 1 << 40)
        while line.transfers[1].end == nil { line.run(until: line.now + .milliseconds(10)) }
        let end = line.now
        // What was on its way when the client came.
        #expect(before - line.transfers[0].size <= 64 << 10)
        line.run(until: end + .seconds(3))
        #expect(line.transfers[0].size < before - (64 << 10))
    }

    @Test func rateChangeAppliesToOutstandingDebt() {
        var line = SimulatedLine(rate: 1000, [.init(flow: 1, size: 10_000_000)])
        line.run(until: .seconds(1))
        line.set(rate: 1_000_000)
        line.run(until: .seconds(11))
        #expect(line.received > 9_500_000)
    }
}
