import Gossip
import NodeCluster
import NodeConfig
import Testing
import Upstream

@testable import FleetFeature
@testable import HostingFeature

@Suite("Advertised addresses")
struct ClusterAddressesTests {
    private static let late = ["127.0.0.1", "::1"]
    private static let there = ["127.0.0.1", "::1", "fe80::1%eth0", "2001:db8::7", "192.0.2.7", "172.17.0.1"]

    private static func settings(_ text: String = "") throws -> ClusterSettings {
        try NodeConfiguration.parse(text, environment: ["HOME": "/h"]).configuration.cluster
    }

    @Test(
        arguments: [
            ("0.0.0.0:4891", nil, late, nil),
            ("[::]:4891", nil, late, nil),
            ("0.0.0.0:4891", nil, there, "192.0.2.7:4891"),
            ("0.0.0.0:4891", nil, ["127.0.0.1", "2001:db8::7"], nil),
            ("[::]:4891", nil, there, "192.0.2.7:4891 [2001:db8::7]:4891"),
            ("[::]:4891", nil, ["127.0.0.1", "fe80::1", "2001:db8::7"], "[2001:db8::7]:4891"),
            ("127.0.0.1:4891", nil, there, "127.0.0.1:4891"),
            ("localhost:4891", nil, late, "127.0.0.1:4891"),
            ("192.0.2.9:4891", nil, late, "192.0.2.9:4891"),
            ("0.0.0.0:4891", "198.51.100.1:5000", late, "198.51.100.1:5000"),
        ] as [(String, String?, [String], String?)])
    func advertisesLoopbackOnlyWhenBoundToIt(
        listen: String, advertise: String?, interfaces: [String], expected: String?
    ) throws {
        let text = "[cluster]\nlisten = \"\(listen)\"\nadvertise = \"\(advertise ?? "")\"\n"
        let own = ClusterAddresses(try Self.settings(text)).own(among: interfaces)
        #expect(own.map(\.description).joined(separator: " ") == expected ?? "")
    }

    @Test(
        arguments: [
            ("192.0.2.7:4891", ["127.0.0.1", "198.51.100.1", "192.0.2.7"], "192.0.2.7:4891"),
            ("192.0.2.7:4891", ["127.0.0.1", "198.51.100.1"], "198.51.100.1:4891"),
            ("192.0.2.7:4891", late, ""),
            ("[2001:db8::7]:4891", ["2001:db8::1"] + there, "192.0.2.7:4891 [2001:db8::7]:4891"),
        ] as [(String, [String], String)])
    func keepsAdvertisedAddressWhileInterfaceHasIt(told: String, interfaces: [String], expected: String)
        throws
    {
        let told = try #require(Endpoint(parsing: told))
        let settings = try Self.settings("[cluster]\nlisten = \"[::]:4891\"")
        let own = ClusterAddresses(settings).own(told: [told], among: interfaces)
        #expect(own.map(\.description).joined(separator: " ") == expected)
    }

    @Test func usesOnlyIPv4ForIPv4Wildcard() throws {
        #expect(try Self.settings("[cluster]\nlisten = \"0.0.0.0:4891\"").host == "0.0.0.0")
        #expect(ClusterSettings.everywhere(among: Self.there) == "0.0.0.0")
        #expect(ClusterSettings.everywhere(among: Self.late) == "0.0.0.0")
        #expect(ClusterSettings.everywhere(among: ["127.0.0.1", "::1", "fe80::1", "2001:db8::7"]) == "::")
    }

    @Test func triesAllSeedAddressesUntilOneReachesMember() throws {
        let seeds: [(address: String, node: NodeID?)] = [
            ("edge1.site.test:5000", nil), ("192.0.2.9:4891", nil),
        ]
        let addresses = ClusterAddresses(try Self.settings(), seeds: seeds)
        func known() -> [String] { addresses.known.map(\.endpoint.description) }
        #expect(known() == ["192.0.2.9:4891"])
        let found = ["2001:db8::1", "192.0.2.1"].compactMap { NetworkAddress($0) }
        addresses.record(found, of: "edge1.site.test:5000", port: 5000)
        #expect(known() == ["[2001:db8::1]:5000", "192.0.2.1:5000", "192.0.2.9:4891"])
        addresses.forget(besides: [])
        #expect(known().count == 3)
        addresses.forget(besides: [try #require(Endpoint(parsing: "192.0.2.1:5000"))])
        #expect(known() == ["192.0.2.1:5000", "192.0.2.9:4891"])
    }

    @Test func doesNotAdvertiseContainerBridges() {
        let guests = ["docker0", "br-2f5c1d", "virbr0", "cni0", "podman1", "flannel.1", "cali12ab"]
        #expect(guests.allSatisfy(NetworkInterfaces.isForGuests))
        #expect(
            !["eth0", "enp3s0", "wlan0", "br0", "bond0", "wg0", "vmbr0", "br-lan", "br-ex", "br-100"]
                .contains(
                    where: NetworkInterfaces.isForGuests))
    }
}
