import Bandwidth
import Gossip
import Support

/// Adds the datagrams of gossip to the node's WAN traffic while all of them cross zones. Gossip does not count them by
/// zone, so they are left out while this zone has other members.
enum CrossZoneGossip {
    /// The IPv4 and UDP headers.
    private static let headerBytes: UInt64 = 28

    /// Runs until the task is cancelled.
    static func count(_ gossip: GossipService, into link: LinkBytes) async {
        var last = gossip.counters
        await PeriodicTask.run(every: .seconds(5), starting: .afterInterval) {
            let now = gossip.counters
            defer { last = now }
            let members = gossip.members.filter { $0.state == .alive || $0.state == .suspect }
            guard !members.isEmpty, members.allSatisfy({ $0.zone != gossip.credentials.zone }) else { return }
            let received = now.bytesIn - last.bytesIn + (now.datagramsIn - last.datagramsIn) * headerBytes
            let sent = now.bytesOut - last.bytesOut + (now.datagramsOut - last.datagramsOut) * headerBytes
            link.received.add(.otherZone, Int(received))
            link.sent.add(.otherZone, Int(sent))
        }
    }
}
