import Testing

@testable import Bandwidth

@Suite struct BackgroundWindowTests {
    private static let seeds: [UInt64] = [1, 7, 13, 18]

    @Test(arguments: [
        (2e6, 0.04, 4), (2e6, 0.04, 1), (2e6, 0.6, 4), (50e6, 0.6, 1), (1e9, 0.001, 4), (1e9, 0.1, 4),
    ])
    func fillsLinkWithShortQueueThatDoesNotCreep(bits: Double, base: Double, connections: Int) {
        var link = SimulatedPath(bits: bits, base: base, connections: connections)
        link.buffer = 10
        link.run(for: 15)
        let result = link.run(for: 200)
        #expect(result.use > 0.9)
        #expect(result.delay < 0.1)
    }

    @Test func keepsTwoSegmentsPerConnectionOnThinLink() {
        var link = SimulatedPath(bits: 128e3, base: 0.1)
        link.buffer = 4
        link.run(for: 30)
        let result = link.run(for: 200)
        #expect(result.use > 0.99)
        #expect(result.delay < 0.8)
    }

    @Test func yieldsToOtherTrafficAndReturns() {
        var link = SimulatedPath(bits: 10e6, base: 0.04)
        link.buffer = 1
        link.run(for: 21)
        link.foreignDelay = 0.3
        link.run(for: 8)
        #expect(link.run(for: 10).use < 0.1)
        link.foreignDelay = 0
        link.run(for: 5)
        #expect(link.run(for: 10).use > 0.9)
    }

    @Test(arguments: [(0.04, 0.3), (0.3, 0.04)], [false, true])
    func followsRouteChange(base: (old: Double, new: Double), hasClock: Bool) {
        var link = SimulatedPath(bits: 10e6, base: base.old, clock: hasClock ? .onRequest : .unavailable)
        link.buffer = 1
        link.run(for: 25)
        link.base = base.new
        link.run(for: 40)
        let result = link.run(for: 60)
        #expect(result.use > 0.9)
        #expect(result.delay < (hasClock ? 0.15 : 0.1))
    }

    @Test(arguments: seeds, [false, true])
    func ignoresEarlierUpload(seed: UInt64, knowsBase: Bool) {
        var link = SimulatedPath(bits: 8e6, base: 0.04, seed: seed)
        link.opposite = .init()
        link.start(after: 10, knowsBase: knowsBase)
        #expect(link.run(for: 40).use > 0.8)
    }

    @Test(arguments: seeds)
    func ignoresUploadThatStartsAndEnds(seed: UInt64) {
        var link = SimulatedPath(bits: 8e6, base: 0.04, seed: seed)
        link.run(for: 10)
        link.opposite = .init()
        #expect(link.run(for: 30).use > 0.8)
        link.opposite = nil
        link.run(for: 3)
        let result = link.run(for: 20)
        #expect(result.use > 0.9)
        #expect(result.meanDelay < 0.1)
    }

    @Test(arguments: seeds)
    func yieldsToDownloadBesideUpload(seed: UInt64) {
        var link = SimulatedPath(bits: 8e6, base: 0.04, seed: seed)
        link.opposite = .init()
        link.start(after: 10)
        link.run(for: 20)
        link.competing = .init()
        link.run(for: 40)
        #expect(link.run(for: 120).competingUse > 0.7)
    }

    @Test(arguments: seeds, [false, true])
    func yieldsToDownload(seed: UInt64, isEarlier: Bool) {
        var link = SimulatedPath(bits: 4e6, base: 0.04, seed: seed)
        if !isEarlier { link.run(for: 10) }
        link.competing = .init()
        if isEarlier { link.start(after: 10) }
        link.run(for: 30)
        #expect(link.run(for: 60).competingUse > 0.7)
    }

    @Test(arguments: [-3600.0, 3600])
    func survivesStepOfRemoteClock(by step: Double) {
        var link = SimulatedPath(bits: 8e6, base: 0.04)
        link.run(for: 30)
        link.clockOffset += step
        link.run(for: 90)
        let result = link.run(for: 60)
        #expect(result.use > 0.9)
        #expect(result.meanDelay < 0.1)
    }

    @Test func shortTransferReadsNoClock() {
        var link = SimulatedPath(bits: 10e6, base: 0.04)
        link.buffer = 1
        #expect(link.run(for: 2).readings == 0)
    }

    @Test(arguments: [(1e6, 0.04), (20e6, 0.001), (20e6, 0.3), (1e9, 0.02)], [false, true])
    func senderFillsUplinkWhateverTheDownlinkCarries(path: (bits: Double, base: Double), hasDownload: Bool) {
        var link = SimulatedPath(
            .sending, bits: path.bits, base: path.base, connections: 1, clock: .continuous)
        if hasDownload { link.opposite = .init() }
        link.start(after: 10)
        link.run(for: 10)
        let result = link.run(for: 60)
        #expect(result.use > 0.9)
        #expect(result.meanDelay < (hasDownload ? 0.1 : 0.05))
    }

    @Test(arguments: seeds, [1e6, 4e6, 20e6])
    func senderYieldsToUploadButKeepsMoving(seed: UInt64, bits: Double) {
        var link = SimulatedPath(
            .sending, bits: bits, base: 0.04, connections: 1, clock: .continuous, seed: seed)
        link.run(for: 5)
        link.competing = .init()
        link.run(for: 5)
        let result = link.run(for: 120)
        #expect(result.competingUse > 0.75)
        #expect(result.use > 0.05)
    }
}
