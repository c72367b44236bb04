import Testing

/// How a `FetchPlan` divides a body among holders behind simulated links.
@Suite("Division of a transfer among holders") struct FetchSpeedTests {
    private typealias Holder = SimulatedTransfer.Holder

    @Test(arguments: [1_500_000, 6_000_000] as [Int64], [false, true])
    func slowHolderDoesNotDelayFastOne(size: Int64, isSlowFirst: Bool) {
        let pairs: [(fast: Holder, slow: Holder)] = [
            (Holder(rate: 1000), Holder(rate: 1)), (Holder(rate: 20), Holder(rate: 2)),
            (Holder(rate: 100), Holder(rate: 1, known: 1)),
            (Holder(rate: 100), Holder(rate: 100, stopsAt: 5)),
            (.zone(20, 10), .zone(2, 300)), (.zone(20, 50), .zone(2, 10)),
            // The links have swapped their speeds.
            (.zone(20, 10, known: 2), .zone(2, 10, known: 20)),
        ]
        for (fast, slow) in pairs {
            let both = SimulatedTransfer(size, from: isSlowFirst ? [slow, fast] : [fast, slow])
            #expect(both.seconds <= SimulatedTransfer(size, from: [fast]).seconds * 1.15, "\(fast), \(slow)")
            #expect(both.bytes[isSlowFirst ? 0 : 1] <= 300_000, "\(fast), \(slow)")
        }
    }

    @Test func holdersAddUp() {
        let groups: [[Holder]] = [
            [Holder(rate: 20), Holder(rate: 20), Holder(rate: 20)],
            [.zone(20, 20), .zone(20, 20), .zone(20, 20)],
            [.zone(20, 10), .zone(20, 20), .zone(20, 40)],
        ]
        for holders in groups {
            let all = SimulatedTransfer(6_000_000, from: holders)
            #expect(
                all.seconds <= SimulatedTransfer(6_000_000, from: [holders[0]]).seconds * 0.4, "\(holders)")
            #expect(all.total <= 6_100_000, "\(holders)")
        }
    }

    @Test func fartherZoneBehindSameLinkIsLeftAlone() {
        let chain = SimulatedTransfer(6_000_000, from: [.zone(100, 20), .zone(100, 10)], downlink: 20)
        #expect(chain.share(of: 1) >= 0.9 && chain.seconds <= 2.5)
    }

    @Test func fastNeighborsSendWholePiecesOnce() {
        let holders = [Holder](repeating: Holder(rate: 1000, known: 1000), count: 3)
        let transfer = SimulatedTransfer(30 << 20, from: holders)
        #expect(transfer.requests.reduce(0, +) == 30 && transfer.total == 30 << 20)
    }

    @Test func meteredLinkCarriesNoRepeats() {
        let holders: [Holder] = [.zone(2, 10), .zone(20, 10)]
        #expect(SimulatedTransfer(1_500_000, from: holders).total > 1_500_000)
        #expect(SimulatedTransfer(1_500_000, from: holders, savesBytes: true).total == 1_500_000)
    }

    @Test func holderThatWasSlowIsTriedAgainInLongTransfer() {
        let transfer = SimulatedTransfer(
            30_000_000, from: [Holder(rate: 20, known: 20), Holder(rate: 200, known: 1)])
        #expect(transfer.seconds < 6.5)
    }
}
