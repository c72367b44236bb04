import CopyPlacement
import StatusReport
import Testing
import ZoneCopies

@Suite struct SurvivalRuleTests {
    private typealias Member = SurvivalRule.Member
    private typealias Item = SurvivalRule.Item

    private static func member(_ change: (inout Member) -> Void = { _ in }) -> Member {
        var member = Member(
            isTrusted: true, mayHavePrivate: true, isEarlierRelease: false,
            room: CopyRoom(free: 100, surplus: 0, duplicate: 1000))
        change(&member)
        return member
    }

    private let usual = member()
    private let untrusted = member { $0.isTrusted = false }
    private let withoutRole = member { $0.mayHavePrivate = false }
    private let layer = Item(size: 100, isPrivate: false, needsTrust: false, isHosted: false)
    private let tag = Item(size: 100, isPrivate: false, needsTrust: true, isHosted: false)
    private let secret = Item(size: 100, isPrivate: true, needsTrust: true, isHosted: false)

    /// The first member has the item, and so have the `holders` members that follow it.
    private func risk(_ item: Item, _ members: [Member], holders: Int = 0, copies: Int = 2) -> SurvivalRule
        .Reason?
    {
        SurvivalRule(own: members[0], neighbors: Array(members.dropFirst()), copies: copies)
            .risk(to: item, alsoAt: Array(0..<holders))
    }

    @Test func aSecondCopyCountsOnlyIfTheOtherNodesAcceptIt() {
        #expect(risk(layer, [untrusted, untrusted, usual], holders: 1) == nil)
        #expect(risk(tag, [usual, usual, untrusted], holders: 1) == nil)
        #expect(risk(tag, [usual, untrusted, usual], holders: 1) == .notTrusted)
        #expect(risk(tag, [untrusted, usual, usual], holders: 1) == .notTrusted)
        #expect(risk(tag, [untrusted, untrusted], holders: 1) == nil)
        #expect(risk(tag, [untrusted, untrusted, untrusted, usual], holders: 2) == nil)
        #expect(risk(secret, [untrusted, untrusted, withoutRole], holders: 1) == nil)
    }

    @Test func aSingleCopyHasItsReason() {
        let (full, refusing) = (Self.member { $0.room?.free = 99 }, Self.member { $0.room = nil })
        let earlier = Self.member { ($0.isEarlierRelease, $0.room) = (true, nil) }
        var hosted = layer
        hosted.isHosted = true
        #expect(risk(layer, [usual, full, earlier, usual]) == .copying)
        #expect(risk(layer, [untrusted, usual]) == .copying)
        #expect(risk(layer, [usual]) == .noLocalMember)
        #expect(risk(layer, [usual, full, earlier]) == .noRoom)
        #expect(risk(layer, [usual, earlier]) == .olderRelease)
        #expect(risk(layer, [usual, usual], copies: 1) == .copyingOff)
        #expect(risk(layer, [usual, refusing]) == .copyingOff)
        #expect(risk(tag, [untrusted, usual]) == .notTrusted)
        #expect(risk(secret, [usual, withoutRole]) == .private)
        #expect(risk(secret, [usual, withoutRole, full]) == .noRoom)
        #expect(risk(hosted, [usual, usual]) == .hosted)
    }
}
