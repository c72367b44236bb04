import FetchPlanning
import PeerExchange
import Testing

@Suite struct SourceSearchTests {
    @Test(arguments: [true, false]) func zoneIsSearchedAgainOnlyForANewNeighbor(isNeighbor: Bool) {
        let slow = SourceEstimate(.server("slow"), .neighbor, rate: 1000)
        let new = SourceEstimate(.server("new"), isNeighbor ? .neighbor : .otherZone)
        let upstream = SourceEstimate(.server("upstream"), .upstream)
        var ranked = [new, slow, upstream]
        var search = SourceSearch()
        search.localZoneIsSlow = true
        search.newHolders = [new.id]
        search.admitNewNeighbors(among: &ranked)
        #expect(ranked == (isNeighbor ? [new, upstream] : [new, slow, upstream]))
        #expect(search.localZoneIsSlow != isNeighbor)
    }
}
