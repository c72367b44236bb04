import FetchPlanning
import Gossip
import Testing

@Suite("The reason for a source") struct SourceReasonTests {
    private static let size: Int64 = 20_000_000
    private let upstream = SourceEstimate(.server("upstream"), .upstream)
    private let fastUpstream = SourceEstimate(.server("upstream"), .upstream, rate: 10_000_000)

    private func peer(_ number: UInt8, _ kind: SourceEstimate.Kind = .otherZone, rate: Double? = nil) throws
        -> SourceEstimate
    {
        SourceEstimate(
            .member(try #require(NodeID(bytes: .init(repeating: number, count: 32)))), kind, rate: rate)
    }

    /// - Parameter senders: nil for the first source of the ranking.
    private func reason(
        _ sources: [SourceEstimate], senders: [SourceEstimate]? = nil, savesBytes: Bool = false
    )
        -> SourceReason
    {
        let ranking = SourceRanking(savesBytes: savesBytes)
        let ranked = ranking.rank(sources, for: Self.size)
        return SourceReason(
            for: (senders ?? Array(ranked.prefix(1))).map(\.id), ranked: ranked, by: ranking, size: Self.size)
    }

    @Test func namesTheOrdinaryChoices() throws {
        let (fast, slow) = (try peer(1, rate: 4_000_000), try peer(2, rate: 500_000))
        #expect(reason([upstream]) == .noHolder)
        #expect(reason([], senders: [upstream]) == .noHolder)
        #expect(reason([slow, upstream]) == .onlyHolder)
        #expect(reason([slow, fast, upstream]) == .soonest)
        #expect(reason([slow, try peer(3), upstream]) == .nearest)
        #expect(reason([fast, try peer(3, .neighbor), upstream]) == .neighbor)
        #expect(reason([slow, fast, upstream], senders: [fast, slow]) == .shared)
        #expect(reason([upstream], senders: [fast]) == .followed)
    }

    @Test func namesTheSourceThatWasPassedOver() throws {
        let (fast, slow) = (try peer(1, rate: 4_000_000), try peer(2, rate: 500_000))
        #expect(reason([slow, fastUpstream]) == .outpaced(slow.id, times: 20))
        let neighbor = try peer(3, .neighbor, rate: 500_000)
        #expect(reason([neighbor, fast, upstream]) == .outpaced(neighbor.id, times: 8))
        #expect(reason([fast, upstream], senders: [upstream, fast]) == .fallback(from: fast.id))
        #expect(reason([slow, fastUpstream], senders: [slow]) == .fallback(from: upstream.id))
    }

    @Test func namesASettingOnlyIfItChangesTheChoice() throws {
        var (fast, slow) = (try peer(1, rate: 4_000_000), try peer(2, rate: 500_000))
        #expect(reason([slow, fastUpstream], savesBytes: true) == .savesBytes(over: upstream.id))
        #expect(reason([slow, fast, upstream], savesBytes: true) == .soonest)
        slow.place = 1
        #expect(reason([slow, fast, upstream]) == .zoneOrder(over: fast.id))
        #expect(reason([slow, fastUpstream], savesBytes: true) == .zoneOrder(over: upstream.id))
        #expect(reason([slow, upstream]) == .onlyHolder)
        (slow.place, fast.isDemoted) = (nil, true)
        #expect(reason([slow, fast, upstream]) == .demoted(fast.id))
    }
}
