import Foundation
import Gossip
import Support
import Testing

@Suite struct TrustTests {
    let cluster: TestCluster

    init() throws { cluster = try TestCluster() }

    @Test func validCertificateRoundTripsAndIsAdmitted() throws {
        let (key, certificate) = try cluster.member(zone: try Zone("oslo"), roles: [.private])
        var reader = WireReader(certificate.encoded)
        let read = try NodeCertificate(from: &reader)
        try reader.expectEnd()
        #expect(read == certificate)
        var trust = cluster.trust()
        let admission = try trust.admit(read, key: key.id, now: cluster.start).get()
        #expect(admission.zone.text == "oslo")
        #expect(admission.roles == [.private])
        #expect(certificate.encoded.count <= NodeCertificate.byteLimit)
    }

    @Test func rejectsCertificateWithAnyBitFlipped() throws {
        let (key, certificate) = try cluster.member()
        for index in certificate.encoded.indices {
            var changed = certificate.encoded
            changed[index] ^= 1 << (index % 8)
            var reader = WireReader(changed)
            guard let read = try? NodeCertificate(from: &reader) else { continue }
            var trust = cluster.trust()
            #expect(throws: TrustError.self, "byte \(index)") {
                try trust.admit(read, key: key.id, now: cluster.start).get()
            }
        }
        for count in certificate.encoded.indices {
            var reader = WireReader(certificate.encoded[..<count])
            #expect(throws: WireError.self) { try NodeCertificate(from: &reader) }
        }
    }

    @Test func reportsReasonForEachRejection() throws {
        let (node, invitationKey, stranger) = (
            try NodeKey.generate(), try NodeKey.generate(), try NodeKey.generate()
        )
        func refusal(
            _ invitation: InvitationCertificate, joined: Date? = nil, by key: NodeKey? = nil,
            shownBy shower: NodeKey? = nil, strict: Bool = false, later: TimeInterval = 0
        ) -> TrustError? {
            let certificate = NodeCertificate(
                invitation: invitation, node: node.id, joined: joined ?? cluster.start,
                key: key ?? invitationKey)
            var trust = cluster.trust(strictExpiry: strict)
            return trust.admit(
                certificate, key: (shower ?? node).id, now: cluster.start.addingTimeInterval(later)
            ).failure
        }
        let good = cluster.invitation(key: invitationKey)
        #expect(refusal(good) == nil)
        #expect(refusal(cluster.invitation(key: invitationKey, root: stranger)) == .notSignedByRoot)
        #expect(refusal(good, by: stranger) == .notSignedByInvitation)
        #expect(refusal(good, shownBy: stranger) == .otherNode)
        let other = ClusterID(root: stranger.id)
        #expect(refusal(cluster.invitation(key: invitationKey, cluster: other)) == .otherCluster(other))
        #expect(
            refusal(good, joined: good.joinBy.addingTimeInterval(1)) == .joinedTooLate(good.joinBy))
        let short = cluster.invitation(key: invitationKey, expires: 10)
        #expect(refusal(short, later: 11) == nil, "expiry warns")
        #expect(refusal(short, strict: true, later: 11) == .expired(short.expires))
        var trust = cluster.trust()
        #expect(trust.admit(nil, key: node.id, now: cluster.start).failure == .noCertificate)
    }

    @Test func reusableInvitationAdmitsNodesUntilExpiry() throws {
        let invitationKey = try NodeKey.generate()
        let deadline = cluster.start.addingTimeInterval(3600)
        let serial = InvitationSerial.shared(until: deadline)
        #expect(serial.sharedUntil == deadline && InvitationSerial.random().sharedUntil == nil)
        // As it is told to members that know of no such invitations.
        let invitation = cluster.invitation(key: invitationKey, serial: serial, joinBy: -86_400)
        func node(joined: TimeInterval) throws -> ClusterCredentials {
            let key = try NodeKey.generate()
            let certificate = NodeCertificate(
                invitation: invitation, node: key.id, joined: cluster.start.addingTimeInterval(joined),
                key: invitationKey)
            return try ClusterCredentials(
                key: key, secret: cluster.secret, root: cluster.root.id, certificate: certificate)
        }
        var trust = cluster.trust()
        for joined in [0, 10, 3600.0] {
            let one = try node(joined: joined)
            #expect(trust.admit(one.certificate, key: one.id, now: cluster.start).success != nil)
            #expect(trust.conflict(try #require(one.certificate)) == false)
        }
        let late = try node(joined: 3601)
        #expect(
            trust.admit(late.certificate, key: late.id, now: cluster.start).failure
                == .joinedTooLate(deadline))

        func core(_ credentials: ClusterCredentials) -> GossipCore {
            var rng = GossipRandom(seed: [UInt8](repeating: 1, count: 32))
            return GossipCore(
                GossipConfiguration(
                    endpoints: [CoreBench.endpoint(1)], seeds: [.init(endpoint: CoreBench.endpoint(2))]),
                credentials: credentials, trust: cluster.trust(), state: [], now: GossipTime(),
                wall: cluster.start, rng: &rng)
        }
        // It says that it joined in time, which anybody can who has the token.
        let card = core(try node(joined: 0)).certifiedRecord
        var member = core(try cluster.credentials())
        #expect(
            member.admit(card, wall: deadline.addingTimeInterval(7200)).failure == .joinedTooLate(deadline))
        #expect(member.admit(card, wall: deadline).success != nil)

        // Only a node that has joined after the deadline believes a seed, and only if it has dialed that seed.
        let (seed, other) = (CoreBench.endpoint(2), CoreBench.endpoint(3))
        let later = deadline.addingTimeInterval(30 * 86_400)
        let newKey = try NodeKey.generate()
        let newInvitation = InvitationCertificate(
            cluster: invitation.cluster, key: invitationKey.id, serial: .random(), zone: invitation.zone,
            roles: [], issued: later, joinBy: later.addingTimeInterval(60),
            expires: later.addingTimeInterval(86_400), root: cluster.root)
        var newcomer = core(
            try ClusterCredentials(
                key: newKey, secret: cluster.secret, root: cluster.root.id,
                certificate: NodeCertificate(
                    invitation: newInvitation, node: newKey.id, joined: later, key: invitationKey)))
        #expect(newcomer.admit(card, dialed: seed, wall: later).success != nil)
        #expect(newcomer.admit(card, dialed: other, wall: later).failure == .joinedTooLate(deadline))
        #expect(newcomer.admit(card, wall: later).failure == .joinedTooLate(deadline))
        #expect(member.admit(card, dialed: seed, wall: later).failure == .joinedTooLate(deadline))
    }

    @Test func invitationAdmitsFirstKeyAndBlocksConflictingKeys() throws {
        let serial = InvitationSerial.random()
        let (first, second) = (try cluster.member(serial: serial), try cluster.member(serial: serial))
        var trust = cluster.trust()
        #expect(trust.admit(first.certificate, key: first.key.id, now: cluster.start).success != nil)
        #expect(
            trust.admit(second.certificate, key: second.key.id, now: cluster.start).failure
                == .invitationUsed(serial))
        #expect(trust.admit(first.certificate, key: first.key.id, now: cluster.start).success != nil)
        let heldBack = trust.conflict(second.certificate)
        #expect(heldBack)
        let again = trust.conflict(second.certificate)
        #expect(!again, "an alarm is raised once")
        for member in [first, second] {
            #expect(
                trust.admit(member.certificate, key: member.key.id, now: cluster.start).failure
                    == .heldBack(serial))
        }
    }

    @Test func nodeRejectsSecondUserOfItsOwnInvitation() throws {
        let credentials = try cluster.credentials()
        let serial = try #require(credentials.certificate).serial
        let second = try cluster.member(serial: serial)
        var trust = credentials.trust(strictExpiry: false)
        #expect(
            trust.admit(second.certificate, key: second.key.id, now: cluster.start).failure
                == .invitationUsed(serial))
    }

    @Test func acceptsAndPersistsOnlyNewerRootSignedRevocationList() throws {
        let (key, certificate) = try cluster.member()
        var trust = cluster.trust()
        func list(
            _ number: UInt64, serials: Set<InvitationSerial> = [], keys: Set<NodeID> = [], by root: NodeKey
        )
            -> RevocationList
        {
            RevocationList(
                cluster: cluster.id, number: number, issued: cluster.start, serials: serials, keys: keys,
                root: root)
        }
        let second = list(2, serials: [certificate.serial], by: cluster.root)
        var reader = WireReader(second.encoded)
        #expect(try RevocationList(from: &reader) == second)
        let stranger = try NodeKey.generate()
        #expect(throws: TrustError.notSignedByRoot) { try trust.merge(list(3, by: stranger)) }
        #expect(trust.admit(certificate, key: key.id, now: cluster.start).success != nil)
        #expect(try trust.merge(second))
        #expect(try !trust.merge(list(1, by: cluster.root)), "numbers only grow")
        let refused = TrustError.revoked(serial: certificate.serial)
        #expect(trust.admit(certificate, key: key.id, now: cluster.start).failure == refused)

        var diverged = trust
        #expect(try diverged.merge(list(3, keys: [stranger.id], by: cluster.root)))
        #expect(diverged.refusal(of: key.id, certificate, now: cluster.start) == refused)
        #expect(try !diverged.merge(list(1, keys: [key.id], by: cluster.root)))
        #expect(diverged.refusal(of: key.id, certificate, now: cluster.start) == .revoked(serial: nil))

        var writer = WireWriter()
        trust.encode(into: &writer)
        var restarted = cluster.trust()
        var kept = WireReader(writer.bytes)
        try restarted.restore(from: &kept)
        try kept.expectEnd()
        #expect(restarted.admit(certificate, key: key.id, now: cluster.start).failure == refused)
        #expect(try restarted.merge(list(3, keys: [key.id], by: cluster.root)))
        #expect(
            restarted.admit(certificate, key: key.id, now: cluster.start).failure == .revoked(serial: nil))
    }

    @Test func allowlistRejectsUnlistedNodes() throws {
        let (own, other, stranger) = (
            try NodeKey.generate(), try NodeKey.generate(), try NodeKey.generate()
        )
        let members = [
            StaticMember(key: own.id), StaticMember(key: other.id, zone: try Zone("b"), roles: [.resolver]),
        ]
        let credentials = try ClusterCredentials(key: own, secret: cluster.secret, members: members)
        var trust = Trust(anchor: credentials.anchor, cluster: credentials.cluster)
        #expect(trust.admit(nil, key: other.id, now: cluster.start).success?.roles == [.resolver])
        #expect(trust.admit(nil, key: stranger.id, now: cluster.start).failure == .notListed)
        #expect(throws: TrustError.notListed) {
            try ClusterCredentials(key: stranger, secret: cluster.secret, members: members)
        }
    }

    @Test func sharedSecretIsUniqueToNodePair() throws {
        let (one, two, three) = (
            try NodeKey.generate(), try NodeKey.generate(), try NodeKey.generate()
        )
        let shared = try #require(one.sharedSecret(with: two.id))
        #expect(shared == two.sharedSecret(with: one.id))
        #expect(shared != three.sharedSecret(with: one.id))
    }

    @Test func trustedTimeFloorStartsAtBuildAndAdvancesGradually() {
        var clock = TrustedClock()
        var time = GossipTime()
        #expect(clock.now(Date(timeIntervalSince1970: 0), at: time) == TrustedClock.build)
        #expect(clock.isBehind(Date(timeIntervalSince1970: 0)))
        let leap = TrustedClock.build.addingTimeInterval(86_400 * 365)
        for day in 1...3 {
            for _ in 0..<1000 {
                time = time + .milliseconds(3600)
                #expect(clock.now(leap, at: time) == leap)
            }
            #expect(abs(clock.floor.timeIntervalSince(TrustedClock.build) - 86_400 * Double(day)) < 1)
        }
        // Started again every two seconds.
        for _ in 0..<100 {
            clock = TrustedClock(kept: clock.floor)
            for _ in 0..<2 {
                #expect(clock.now(leap, at: time) == leap)
                time = time + .seconds(1)
            }
        }
        #expect(clock.floor < TrustedClock.build.addingTimeInterval(86_400 * 3.1))
        let right = clock.floor.addingTimeInterval(20)
        #expect(clock.now(right, at: time) == right)
        #expect(clock.floor == right, "a clock that runs well is followed closely")
    }

    @Test(arguments: ["", "A", "-a", "a.", "a b"])
    func validatesZoneAndRoleNames(_ bad: String) throws {
        #expect(throws: Zone.Malformed.self) { try Zone(bad) }
        #expect(try Zone("rack-1.oslo").text == "rack-1.oslo")
        #expect(Roles(names: ["private", "king"]) == nil)
        #expect(Roles(names: ["resolver", "private"])?.names == ["private", "resolver"])
    }
}
