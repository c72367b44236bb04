import Foundation
import Testing

@testable import StatusReport
@testable import StatusUI

@Suite("The drawing of the cluster")
struct ClusterDrawingTests {
    private func peer(_ number: Int, zone: String, state: String = "alive", received: UInt64 = 0)
        -> NodeStatus.Peer
    {
        NodeStatus.Peer(
            node: "edgenode-ed25519:\(number)", zone: zone, state: state, address: "",
            roundTripMilliseconds: 12,
            receivedBytes: received, sentBytes: 1, name: "edge-\(number)")
    }

    private func map(_ peers: [NodeStatus.Peer], showsZone: Bool = true) throws -> ClusterMap {
        var status = NodeStatus(version: "1", uptimeSeconds: 1)
        status.peers = peers
        let report = NodeStatusReport(node: status, metrics: Metrics())
        return try #require(ClusterMap(report, zone: "home", showsZone: showsZone) { _ in nil })
    }

    @Test(arguments: [(3, 1), (30, 1), (30, 5), (2000, 1000)])
    func staysSmallAndKeepsAllBytes(nodes: Int, zones: Int) throws {
        let map = try map(
            (0..<nodes).map {
                peer($0, zone: $0 % zones == 0 ? "home" : "z\($0 % zones)", received: UInt64($0))
            })
        let rows = ([map.own] + map.others).flatMap(\.rows)
        #expect(rows.count <= 24 && map.isGrouped == (nodes > 3))
        #expect(rows.reduce(0) { $0 + $1.received } == UInt64(nodes * (nodes - 1) / 2))
        #expect(rows.reduce(0) { $0 + $1.sent } == UInt64(nodes))
        #expect(rows.contains { $0.name == "edge-\(nodes - 1)" })
        let html = ClusterDrawing(map: map).html
        #expect(html.utf8.count < 32_000 && html.contains("are grouped") == map.isGrouped)
    }

    @Test func showsFailuresThatItGroups() throws {
        let busy = (0..<6).map { peer($0, zone: "home", received: 100) }
        let last = try #require(try map(busy + [peer(6, zone: "home", state: "dead")]).own.rows.last)
        #expect(last.name == "2 more nodes" && last.detail == "1 not alive" && last.tone == .warn)
    }

    @Test func namesItsZoneToAnonymousViewersOnlyIfAPeerDoes() throws {
        #expect(try !ClusterDrawing(map: map([peer(1, zone: "far")], showsZone: false)).html.contains("home"))
        #expect(try map([peer(1, zone: "home")], showsZone: false).own.title == "zone home")
    }

    @Test func drawsNamesAsText() throws {
        var odd = peer(1, zone: "<b>&\"", received: 5)
        odd.name = "</text><script>" + String(repeating: "x", count: 60) + "<i>"
        let html = ClusterDrawing(map: try map([odd])).html
        #expect(!html.contains("<script") && !html.contains("<b>") && !html.contains("<i>"))
        #expect(html.contains(">&lt;/text&gt;&lt;sc…xxxxxx&lt;i&gt;</text>"))
    }
}
