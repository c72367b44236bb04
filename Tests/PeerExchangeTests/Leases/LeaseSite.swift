import FetchPlanning
import Gossip
import Testing

/// A zone of one node, at a distance from the upstream.
struct LeaseSite {
    let node: NodeID
    let zone: Zone
    let distance: UpstreamDistance

    init(_ number: Int, hops: UInt8, milliseconds: Int = 0) throws {
        let bytes =
            [UInt8](repeating: UInt8(number % 256), count: 31) + [UInt8((number + number / 256) % 256)]
        node = try #require(NodeID(bytes: bytes))
        zone = try Zone("site\(number)")
        distance = UpstreamDistance(hops: hops, roundTrip: .milliseconds(milliseconds))
    }

    /// Returns a first claim, with a window of 100 ms and a limit of 1 s.
    func claim(isMeasured: Bool = true, serial: UInt32 = 1) -> ZoneClaim {
        var claim = ZoneClaim(InventoryID(rawValue: 1), serial: serial)
        (claim.window, claim.limit) = (.milliseconds(100), .seconds(1))
        claim.distance = isMeasured ? distance : nil
        return claim
    }

    func renewal(_ state: ZoneClaim.State = .open, serial: UInt32 = 1) -> ZoneClaim {
        var claim = claim(serial: serial)
        (claim.isRenewal, claim.state) = (true, state)
        return claim
    }

    func fetcher(pace: ZoneClaim.Pace = .full, isActive: Bool = true) -> ZoneAnswer.Fetcher {
        ZoneAnswer.Fetcher(node, distance: distance, pace: pace, isActive: isActive)
    }
}
