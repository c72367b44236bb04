import Testing

@testable import HeadOfficeSetup

@Suite struct NodeInvitationsTests {
    /// Returns an invitation that expires at the time 100.
    private func invited(usedBy node: String?) throws -> (NodeInvitations, secret: String) {
        var saved = NodeInvitations()
        let secret = saved.invite("hq2", settingsFile: "", revoked: [], now: 0, lifetime: 100).secret
        if let node { _ = try saved.redeem(secret, by: node, revoked: [], now: 1) }
        return (saved, secret)
    }

    @Test(
        arguments: [
            (nil, [], 99, true), (nil, [], 100, false), (nil, ["a"], 1, false),
            ("a", [], 99, true), ("a", [], 100, false), ("b", [], 1, false),
        ] as [(String?, [String], Int, Bool)])
    func admitsOneNodeUntilItExpires(user: String?, revoked: [String], now: Int, isAdmitted: Bool) throws {
        let (initial, secret) = try invited(usedBy: user)
        var saved = initial
        let host = try? saved.redeem(secret, by: "a", revoked: revoked, now: now).host
        #expect(host == (isAdmitted ? "hq2" : nil))
    }

    @Test(
        arguments: [(nil, [], 1, nil), ("a", [], 2, "a"), ("a", [], 100, "a"), ("a", ["a"], 2, nil)]
            as [(String?, [String], Int, String?)])
    func aNewTokenAdmitsOnlyTheNodeThatHasJoined(user: String?, revoked: [String], now: Int, owner: String?)
        throws
    {
        let (initial, earlier) = try invited(usedBy: user)
        var saved = initial
        let (invitation, secret) = saved.invite(
            "hq2", settingsFile: "", revoked: revoked, now: now, lifetime: 100)
        #expect(invitation.node == owner)
        #expect(saved.pending(now: now).count == (owner == nil ? 1 : 0))
        let withEarlier = try? saved.redeem(earlier, by: "b", revoked: revoked, now: now)
        #expect(withEarlier == nil)
        let withNew = try? saved.redeem(secret, by: "b", revoked: revoked, now: now)
        #expect((withNew != nil) == (owner == nil))
    }
}
