import FetchPlanning
import Gossip
import Testing

@Suite("Ranking sources") struct SourceRankingTests {
    private static let layer: Int64 = 20_000_000

    private func peer(
        _ number: UInt8, _ kind: SourceEstimate.Kind, milliseconds: Int = 1, megabits: Double? = nil
    ) throws -> SourceEstimate {
        let node = try #require(NodeID(bytes: [UInt8](repeating: number, count: 32)))
        return SourceEstimate(
            .member(node), kind, roundTrip: .milliseconds(milliseconds), rate: megabits.map { $0 * 125_000 })
    }

    private func server(_ kind: SourceEstimate.Kind = .upstream, megabits: Double?) -> SourceEstimate {
        SourceEstimate(
            .server("\(kind)"), kind, roundTrip: .milliseconds(50), rate: megabits.map { $0 * 125_000 })
    }

    private func expect(
        _ order: [SourceEstimate], for count: Int64 = layer, savesBytes: Bool = false,
        location: SourceLocation = #_sourceLocation
    ) {
        for given in [order, order.reversed()] {
            #expect(
                SourceRanking(savesBytes: savesBytes).rank(given, for: count) == order,
                sourceLocation: location)
        }
    }

    @Test func roundTripDecidesForSmallBodiesAndRateForLargeOnes() throws {
        let near = try peer(1, .otherZone, milliseconds: 10, megabits: 10)
        let far = try peer(2, .otherZone, milliseconds: 300, megabits: 50)
        expect([near, far], for: 100_000)
        expect([far, near])
    }

    @Test func unmeasuredPeerIsBetweenFastAndSlowOnes() throws {
        try expect([peer(1, .otherZone, megabits: 20), peer(2, .otherZone), peer(3, .otherZone, megabits: 2)])
    }

    @Test func laterKindNeedsFourTimesTheSpeedAndASecond() throws {
        let shop = try peer(1, .otherZone, megabits: 10)
        expect([shop, server(megabits: 35)])
        expect([server(megabits: 45), shop])
        expect([shop, server(megabits: 1000)], for: 1_000_000)
        expect([shop, server(megabits: nil)])
        try expect([peer(2, .otherZone, megabits: 50), peer(3, .neighbor, megabits: 1)])
        expect([server(.bucket, megabits: 20), server(megabits: 60)])
        expect([server(megabits: 100), server(.bucket, megabits: 20)])
    }

    @Test func unmeasuredPeerIsPassedOverOnlyForItsRoundTrip() throws {
        try expect([peer(1, .otherZone, milliseconds: 20), server(megabits: 1000)])
        try expect([server(megabits: 1000), peer(1, .otherZone, milliseconds: 300)])
    }

    @Test func fastEnoughPeerIsKept() throws {
        try expect([peer(1, .neighbor, megabits: 20), server(megabits: 1000)])
        try expect([peer(1, .otherZone, megabits: 100), server(megabits: 10_000)])
    }

    @Test func meteredLinkKeepsTheKindsInOrder() throws {
        try expect(
            [peer(1, .neighbor, megabits: 1), peer(2, .otherZone, megabits: 10), server(megabits: 1000)],
            savesBytes: true)
    }

    @Test func zoneOrderOutranksMeasurements() throws {
        var listed = try [
            peer(1, .neighbor, megabits: 1), peer(2, .otherZone, megabits: 2),
            peer(3, .otherZone, megabits: 50),
        ]
        for place in listed.indices { listed[place].place = place }
        try expect(listed + [server(megabits: 1000), peer(4, .otherZone, megabits: 60)])
    }

    @Test func demotedPeerIsLastOfItsKindAndOutpacesNothing() throws {
        var failed = try peer(1, .otherZone, megabits: 1000)
        failed.isDemoted = true
        try expect([peer(2, .neighbor, megabits: 1), peer(3, .otherZone, megabits: 2), failed])
    }
}
