import FoundationEssentials
import Gossip
import NodeConfig
import PeerExchange
import StatusReport
import Support

/// One peer as the running node sees it, for `edgenode peers`.
package struct PeerSummary: Codable, Sendable {
    package var node: String
    /// The peer's display name.
    package var name: String?
    package var address: String
    package var zone: String
    package var roles: [String]
    /// A `ZoneTrust`. Nil in the report of an earlier release.
    package var trust: String?
    package var state: String
    package var software: String
    /// The round-trip time in milliseconds.
    package var roundTrip: Double?
    /// The throughput in bytes per second.
    var throughput: Double?
    /// The seconds since the throughput was measured.
    var throughputAge: Double?
    package var holds: Int
    /// The content bytes received from the peer.
    package var bytesIn: UInt64
    package var bytesOut: UInt64
    package var failures: UInt64
    /// A description of the last bad data that the peer sent, or nil if it never sent any.
    package var penalizedFor: String?
    /// Days until its certificate expires.
    package var expiresInDays: Int?
    /// Seconds since its last datagram over UDP.
    package var silence: Double?
    /// True if gossip with the peer goes over TCP because UDP is blocked; otherwise nil.
    package var gossipOverTCP: Bool?
    /// The addresses at which the peer's key is in use, if two machines share it.
    var keyPlaces: [String]?

    private enum CodingKeys: String, CodingKey {
        case node, name, address, zone, roles, trust, state, software, roundTrip, throughput
        case throughputAge, holds, bytesIn, bytesOut, failures
        case penalizedFor = "blamedFor"
        case expiresInDays, silence, gossipOverTCP, keyPlaces
    }
}

/// The operations that commands request from a node in a cluster.
package protocol ClusterAdministration: Sendable {
    /// Applies the revocation list in the data directory and passes it on to peers.
    func reloadRevocations() throws
    /// Rotates the root key and the secret, and returns the lines to show.
    func rotateKeys(force: Bool) async throws -> [String]
    /// Returns the latest certificate of a peer or of this node.
    func certificate(of node: String) async -> Data?
    /// Applies a root-signed certificate for a peer or for this node.
    /// - Returns: whether the certificate is newer than the known one.
    func apply(certificate: Data) async -> Bool
    /// Probes connectivity to and from every peer. Takes up to 30 seconds.
    func tryPeers() async -> [ConnectivityReport]
}

/// The state of this node and its cluster.
package struct ClusterSummary: Codable, Sendable {
    package var cluster: String
    package var node: String
    package var name: String?
    package var address: String
    package var zone: String
    package var roles: [String]
    /// A `ZoneTrust`. Nil in the report of an earlier release.
    package var trust: String?
    package var holds: Int
    var revocationList: UInt64
    var datagramsIn: UInt64
    var datagramsOut: UInt64
    var datagramBytesIn: UInt64
    var datagramBytesOut: UInt64
    package var peers: [PeerSummary]
    /// The reachable members and the servers, in the order in which the node would ask them for a typical layer.
    /// Nil in the report of release 0.5.0 and earlier.
    package var sources: [SourceSummary]?
    /// The nodes that recently made contact but are not members.
    package var refused: [Refused]?
    /// The nodes that do not accept this node as a member.
    package var refusedBy: [RefusedBy]?
    /// The addresses at which other machines use this node's key.
    var ownKeyPlaces: [String]?
    /// True if the node rejects expired certificates; otherwise nil.
    package var strictExpiry: Bool?

    package struct Refused: Codable, Sendable {
        package var node: String
        package var reason: String
    }

    package struct RefusedBy: Codable, Sendable {
        package var address: String
        package var reason: String
    }
}

extension ClusterRuntime: ClusterAdministration {
    var report: ClusterSummary {
        let peers = network.counters.peers
        let counters = gossip.counters
        let credentials = gossip.credentials
        let trust = ZoneTrust.of(gossip)
        return ClusterSummary(
            cluster: "\(credentials.cluster)", node: "\(credentials.id)",
            name: gossip.certifiedRecord.record.name,
            address: "\(gossip.endpoint)",
            zone: credentials.zone.text, roles: gossip.roles.names, trust: trust[credentials.id]?.rawValue,
            holds: gossip.inventoryCount,
            revocationList: gossip.revocationNumber, datagramsIn: counters.datagramsIn,
            datagramsOut: counters.datagramsOut, datagramBytesIn: counters.bytesIn,
            datagramBytesOut: counters.bytesOut,
            peers: expectedMembers.sorted { ($0.zone, $0.node.description) < ($1.zone, $1.node.description) }
                .map { view in
                    let moved = peers[view.node] ?? ExchangeCounters.Peer()
                    let measurement = network.meter.measurement(of: .member(view.node))
                    return PeerSummary(
                        node: "\(view.node)", name: view.name, address: "\(view.endpoint)",
                        zone: view.zone.text,
                        roles: view.roles.names, trust: trust[view.node]?.rawValue,
                        state: view.state.rawValue, software: view.software,
                        roundTrip: view.roundTrip.map { $0 / .milliseconds(1) },
                        throughput: measurement?.rate,
                        throughputAge: measurement.map { $0.age / .seconds(1) },
                        holds: view.inventoryCount, bytesIn: moved.bytesIn, bytesOut: moved.bytesOut,
                        failures: moved.failures, penalizedFor: moved.lastBadData,
                        expiresInDays: view.expires.map {
                            Int($0.timeIntervalSince(TrustedClock().nowOfDay) / 86_400)
                        },
                        silence: view.silence.map { $0 / .seconds(1) },
                        gossipOverTCP: view.isTunneled ? true : nil,
                        keyPlaces: view.keyPlaces.isEmpty ? nil : view.keyPlaces.map { "\($0)" })
                },
            refused: gossip.refused.map {
                .init(node: "\($0.node)", reason: mode.correctingAdvice(in: "\($0.refusal)"))
            },
            refusedBy: gossip.refusedBy.map { .init(address: "\($0)", reason: mode.correctingAdvice(in: $1)) }
                .sorted { $0.address < $1.address },
            ownKeyPlaces: gossip.ownKeyPlaces.isEmpty ? nil : gossip.ownKeyPlaces.map { "\($0)" },
            strictExpiry: hasStrictExpiry ? true : nil)
    }

    /// The peers as shown in the metrics and the status.
    package var peers: [NodeStatus.Peer] {
        let moved = network.counters.peers
        return expectedMembers.map { view in
            let counts = moved[view.node] ?? ExchangeCounters.Peer()
            return NodeStatus.Peer(
                node: "\(view.node)", zone: view.zone.text, state: view.state.rawValue,
                address: "\(view.endpoint)",
                roundTripMilliseconds: view.roundTrip.map { $0 / .milliseconds(1) },
                objects: view.inventoryCount,
                receivedBytes: counts.bytesIn, sentBytes: counts.bytesOut, badDataCount: counts.badDataCount,
                lastBadData: counts.lastBadData, software: view.software, name: view.name)
        }
    }

    /// The content bytes sent to each member of another zone.
    package var bytesToOtherZones: [NodeID: UInt64] {
        let moved = network.counters.peers
        let ownZone = gossip.credentials.zone
        var sent: [NodeID: UInt64] = [:]
        for member in gossip.members where member.zone != ownZone {
            if let bytes = moved[member.node]?.bytesOut, bytes > 0 { sent[member.node] = bytes }
        }
        return sent
    }

    /// The gossip counters for the metrics.
    package var gossipCounts: GossipMetricsFamily.Counts {
        let refused = network.counters.refused
        return GossipMetricsFamily.Counts(
            gossip: gossip.counters, refusedHandshakes: refused.handshakes,
            droppedFirstMessages: refused.firstMessages,
            sharedKeys: gossip.members.count { !$0.keyPlaces.isEmpty }
                + (gossip.ownKeyPlaces.isEmpty ? 0 : 1))
    }

    /// The expiry of this node's certificate in seconds since 1970, or nil for a member listed in the
    /// configuration.
    package var certificateEnd: Int? {
        gossip.certifiedRecord.certificate.map { Int($0.expires.timeIntervalSince1970) }
    }

    package func certificate(of node: String) async -> Data? {
        guard let node = try? NodeID(parsing: node) else { return nil }
        return await gossip.certifiedRecord(of: node)?.certificate.map { Data($0.encoded) }
    }

    package func apply(certificate: Data) async -> Bool {
        var reader = WireReader(Array(certificate))
        guard let certificate = try? NodeCertificate(from: &reader) else { return false }
        return await gossip.applyCertificate(certificate)
    }

    package func rotateKeys(force: Bool) async throws -> [String] {
        try await rotation.rotate(force: force, in: mode)
    }

    package func reloadRevocations() throws {
        if let list = try files.readRevocations() { gossip.applyRevocations(list) }
    }
}

extension TrustedClock {
    /// The system time, but no earlier than the build time.
    fileprivate var nowOfDay: Date { max(Date(), Self.build) }
}
