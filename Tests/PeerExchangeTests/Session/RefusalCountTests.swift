import Gossip
import PeerExchange
import Testing

/// What a listener counts of those whom it does not let in.
@Suite("Rejected handshake counters", .timeLimit(.minutes(2))) struct RefusalCountTests {
    @Test func countsDroppedAndRejectedHandshakesAndStillAdmitsMembers() async throws {
        let root = try TestRoot()
        let member = try await TestMember(try root.credentials())
        let good = try member.first(of: try root.credentials())
        // The version, the MAC, the keys, the sealed card.
        for position in [0, 1, 16, 19, 60, 110, good.count - 1] {
            var changed = good
            changed[position] ^= 0x40
            try await member.receiveRaw(changed)
        }
        #expect(member.counters.refused == (0, 7))
        // One whom the list of the revoked names.
        let revoked = try root.credentials()
        member.gossip.applyRevocations(
            RevocationList(
                cluster: member.credentials.cluster, number: 1, issued: TrustedClock.build, serials: [],
                keys: [revoked.id], root: root.root))
        try await member.receiveRaw(try member.first(of: revoked))
        #expect(member.counters.refused == (1, 7))
        let friend = try await TestMember(
            try root.credentials(), seeds: [.init(endpoint: member.endpoint, node: member.id)])
        #expect(await friend.sees([member.id]))
        #expect(member.counters.refused == (1, 7))
        await friend.stop()
        await member.stop()
    }
}
