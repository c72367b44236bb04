import Gossip
import ServerTesting
import Support

import struct FoundationEssentials.Date

/// The three members whose words stand in Tests/Data/releases: their keys are one byte, repeated.
struct ReleasedNodes {
    static let time = FakeTime.date

    let root: NodeKey
    let secret: ClusterSecret
    let members: [ClusterCredentials]
    var cluster: ClusterID { ClusterID(root: root.id) }

    init() throws {
        root = try Self.key(1)
        guard let secret = try ClusterSecret(bytes: [UInt8](repeating: 2, count: 32)) else {
            throw WireError.truncated
        }
        self.secret = secret
        var members: [ClusterCredentials] = []
        for number in UInt8(1)...3 {
            let (node, oneTime) = (try Self.key(10 + number), try Self.key(20 + number))
            guard let serial = InvitationSerial(bytes: [UInt8](repeating: number, count: 16)) else {
                throw WireError.truncated
            }
            let invitation = InvitationCertificate(
                cluster: ClusterID(root: root.id), key: oneTime.id, serial: serial, zone: try Zone("oslo"),
                roles: [.private, .resolver], issued: Self.time, joinBy: Self.time.addingTimeInterval(3600),
                expires: Self.time.addingTimeInterval(86_400 * 365), root: root)
            let certificate = NodeCertificate(
                invitation: invitation, node: node.id, joined: Self.time, key: oneTime)
            members.append(
                try ClusterCredentials(key: node, secret: secret, root: root.id, certificate: certificate))
        }
        self.members = members
    }

    static func key(_ byte: UInt8) throws -> NodeKey {
        guard let key = try NodeKey(seedBytes: [UInt8](repeating: byte, count: 32)) else {
            throw WireError.truncated
        }
        return key
    }

    /// What a member says of itself in its third start.
    func card(_ member: Int) throws -> CertifiedMemberRecord {
        let credentials = members[member]
        let record = MemberRecord(
            cluster: cluster, incarnation: Incarnation(boot: 3, refutations: 1), isLeaving: false,
            protocols: 1...1, endpoints: [try endpoint(member)], inventoryEpoch: 77,
            software: "edgenode 0.1.0", key: credentials.key)
        return CertifiedMemberRecord(record: record, certificate: credentials.certificate)
    }

    func endpoint(_ member: Int) throws -> Endpoint {
        guard let endpoint = Endpoint(address: [192, 0, 2, UInt8(member + 1)], port: 4891) else {
            throw WireError.truncated
        }
        return endpoint
    }

    /// A member's gossip, its datagrams not sealed.
    func core(_ member: Int, seeds: [Int] = []) throws -> ReleasedCore {
        let credentials = members[member]
        var configuration = GossipConfiguration(
            endpoints: [try endpoint(member)],
            seeds: try seeds.map { GossipConfiguration.Seed(endpoint: try endpoint($0)) })
        configuration.sealsDatagrams = false
        var rng = GossipRandom(seed: [UInt8](repeating: UInt8(member), count: 32))
        let core = GossipCore(
            configuration, credentials: credentials,
            trust: Trust(anchor: credentials.anchor, cluster: credentials.cluster), state: [],
            now: GossipTime(), wall: Self.time, rng: &rng)
        return ReleasedCore(core: core, rng: rng)
    }
}

/// A member's gossip that is handed what others said.
struct ReleasedCore {
    var core: GossipCore
    var rng: GossipRandom
    private var now = GossipTime()

    init(core: GossipCore, rng: GossipRandom) { (self.core, self.rng) = (core, rng) }

    mutating func give(_ input: GossipInput) -> [GossipEffect] {
        var effects: [GossipEffect] = []
        core.receive(input, now: now, wall: ReleasedNodes.time, rng: &rng, into: &effects)
        return effects
    }

    /// The first question over TCP that it asks by itself.
    mutating func question() -> (token: UInt64, bytes: [UInt8])? {
        for _ in 0..<100 {
            now = max(now, core.nextWake)
            if let question = give(.wake).question { return question }
        }
        return nil
    }
}

extension [GossipEffect] {
    var question: (token: UInt64, bytes: [UInt8])? {
        for case .exchange(let token, _, _, let bytes) in self { return (token, bytes) }
        return nil
    }

    var reply: [UInt8]? {
        for case .reply(_, let bytes) in self { return bytes }
        return nil
    }
}
