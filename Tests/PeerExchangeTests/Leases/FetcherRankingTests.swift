import FetchPlanning
import Gossip
import Testing

@Suite struct FetcherRankingTests {
    private let sites: [LeaseSite]

    init() throws { sites = try (0..<3).map { try LeaseSite($0, hops: UInt8(2 + $0)) } }

    private func zone(
        _ number: Int, milliseconds: Int = 10, rate: Double? = nil, place: Int? = nil,
        pace: ZoneClaim.Pace = .full,
        isOnPath: Bool = false, isDemoted: Bool = false
    ) -> FetcherRanking.Candidate {
        let estimate = SourceEstimate(
            .member(sites[number].node), .otherZone, roundTrip: .milliseconds(milliseconds), rate: rate,
            place: place,
            isDemoted: isDemoted)
        return FetcherRanking.Candidate(
            sites[number].fetcher(pace: pace), estimate: estimate, isOnPath: isOnPath)
    }

    private func order(
        _ zones: [FetcherRanking.Candidate], pace: ZoneClaim.Pace = .full, upstream: Double? = nil
    )
        -> [Int]
    {
        let server = SourceEstimate(.server("registry.test"), .upstream, rate: upstream)
        return FetcherRanking(SourceRanking(), pace: pace, others: [server], size: 10 << 20).order(zones)
            .compactMap {
                choice in sites.firstIndex { $0.node == choice.node }
            }
    }

    @Test func theNearestSiteOnThePathIsFirstWhateverTheRoundTrips() {
        let zones = [
            zone(2, milliseconds: 1), zone(0, isOnPath: true), zone(1, milliseconds: 200, isOnPath: true),
        ]
        #expect(order(zones) == [1, 0, 2])
    }

    @Test func theSuggestedZoneIsFirstUnlessAnotherIsClearlySooner() {
        #expect(order([zone(1, milliseconds: 30), zone(0)]) == [1, 0])
        #expect(order([zone(1, milliseconds: 100), zone(0)]) == [0, 1])
        #expect(order([zone(1, rate: 1e6), zone(0, rate: 5e6)]) == [0, 1])
        #expect(order([zone(1, isOnPath: true), zone(0, place: 1)]) == [0, 1])
    }

    @Test func aSlowOrFailingZoneIsNotFollowed() {
        #expect(order([zone(0, isOnPath: true, isDemoted: true)]).isEmpty)
        #expect(order([zone(0, rate: 125_000)], upstream: 12e6).isEmpty)
        #expect(order([zone(0, pace: .limited), zone(1, pace: .background)]).isEmpty)
        #expect(order([zone(0, pace: .limited), zone(1, pace: .background)], pace: .background) == [1])
        #expect(order([zone(0, pace: .limited, isOnPath: true)]) == [0])
    }

    @Test func onlyANearerSiteCanBeOnThePath() {
        #expect(sites[2].distance.hopLimit(through: sites[0].distance) == 5)
        #expect(sites[0].distance.hopLimit(through: sites[0].distance) == nil)
        #expect(UpstreamDistance.unknown.hopLimit(through: sites[0].distance) == nil)
    }
}
