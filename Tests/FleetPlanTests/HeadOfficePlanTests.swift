import FleetModel
import Support
import Testing

@testable import FleetPlan

struct HeadOfficePlanTests {
    struct Office {
        var list: Rollout?
        var record: PublishedRollout?
        var reported: [NodeReport.Entry] = []
        var now: Int64 = 1000

        var plan: HeadOfficePlan {
            HeadOfficePlan("till", last: list, isOwn: true, record: record, reported: reported, now: now)
        }

        var outcomes: [String] { plan.history?.revisions.map(\.outcome.rawValue) ?? [] }

        mutating func commit(_ change: HeadOfficePlan.Change?) {
            list = change?.list ?? list
            record = change?.record
            now += 100
        }

        mutating func create(_ build: Int, canaries: String? = nil) throws {
            commit(
                try plan.create(
                    draft(canaries: canaries), resolvedTo: Builds(app: build).content, author: nil))
        }
    }

    @Test func theSameContentCreatesNoRevision() throws {
        var office = Office()
        try office.create(2)
        var edited = draft()
        edited.refreshSeconds = 60
        let change = try office.plan.create(edited, resolvedTo: Builds(app: 2).content, author: nil)
        #expect(change.list == nil && change.record?.edits == 1)
    }

    @Test func aRollbackSkipsWithdrawnCandidatesAndIsIdempotent() throws {
        var office = Office()
        try office.create(2)
        try office.create(4, canaries: "shop-1")
        #expect(office.list?.releasedRevision?.revision == 1)
        try office.create(6)
        office.commit(try office.plan.rollBack(to: nil, author: nil))
        #expect(office.list?.restores == 1 && office.list?.withdrawn == [2, 3])
        #expect(office.outcomes == ["superseded", "withdrawn", "rolled_back", "released"])
        #expect(try office.plan.rollBack(to: nil, author: nil).list == nil)
        #expect(throws: CommandFailure.self) { try office.plan.rollBack(to: 9, author: nil) }
    }

    @Test func revisionsWithTheSameContentDoNotDisplaceTheTargetOfARollback() throws {
        var office = Office()
        try office.create(2)
        for replicas in 1...4 {
            let content = Builds(app: 4).content
            office.commit(try office.plan.create(draft(replicas: replicas), resolvedTo: content, author: nil))
        }
        office.commit(try office.plan.rollBack(to: nil, author: nil))
        #expect(office.list?.restores == 1)
        #expect(office.list?.withdrawn == [2, 3, 4, 5])
    }

    @Test func aPromotionKeepsTheRevisionAndAppliesOnlyToIt() throws {
        var office = Office()
        try office.create(2, canaries: "shop-1")
        let candidate = try #require(office.list)
        #expect(try office.plan.promote(id: candidate.id + 1, author: nil) == nil)
        office.commit(try office.plan.promote(id: candidate.id, author: "ci"))
        #expect(office.list?.id == candidate.id && office.list?.serial == candidate.serial + 1)
        #expect(office.plan.history?.revisions.map(\.promotedBy) == ["ci"])
        #expect(throws: CommandFailure.self) { try office.plan.require(revision: 2) }
    }

    @Test(
        arguments: [(5000, 7, 5001, 8), (1 << 50, 7, 1100, 2), (5000, 1 << 30, 5001, 2)]
            as [(UInt64, Int, UInt64, Int)])
    func aReportedListIsSupersededWithinBounds(serial: UInt64, active: Int, nextSerial: UInt64, next: Int)
        throws
    {
        var office = Office()
        try office.create(2)
        var progress = RolloutProgress(.complete)
        progress.activeRevision = active
        office.reported = [NodeReport.Entry(serial: serial, progress)]
        try office.create(4)
        #expect(office.list?.serial == nextSerial && office.list?.revision == next)
    }

    @Test func twoDisconnectedNodesEndWithTheLaterChangeUnderANewNumber() throws {
        var first = Office()
        try first.create(2)
        var second = first
        try first.create(4)
        second.now += 500
        try second.create(6)
        let change = first.plan.merge(try #require(second.list), second.record)
        #expect(change.list?.revision == 3 && change.list?.content == Builds(app: 6).content)
        #expect(change.conflict?.text.contains("has two revisions 2") == true)
    }

    @Test(arguments: [
        ("create", "create create", "has two revisions 2"), ("remove", "create", "its removal is lost"),
        ("create", "remove", "its revision 2 is lost"),
        ("promote", "create", "promotion of its revision 1 is lost"),
        ("", "create create", ""), ("", "promote create", ""), ("", "remove", ""), ("", "remove create", ""),
        ("remove", "remove create", ""),
    ])
    func aMergeReportsTheChangeThatItOverrides(own: String, other: String, note: String) throws {
        var (first, build) = (Office(), 2)
        try first.create(build, canaries: "shop-1")
        var second = first
        func run(_ commands: String, at office: inout Office) throws {
            for command in commands.split(separator: " ") {
                build += 2
                switch command {
                case "create": try office.create(build)
                case "remove": office.commit(try office.plan.remove())
                default: office.commit(try office.plan.promote(id: nil, author: nil))
                }
            }
        }
        try run(own, at: &first)
        try run(other, at: &second)
        let conflict = first.plan.merge(try #require(second.list), second.record).conflict?.description
        #expect(note.isEmpty ? conflict == nil : conflict?.contains(note) == true, "\(conflict ?? "none")")
    }

    @Test func aRecoveredCandidateWaitsForTheOperator() throws {
        var office = Office()
        try office.create(2)
        var restored = office
        try office.create(4)
        try office.create(6, canaries: "shop-1")
        let lost = try #require(office.list)
        restored.commit(restored.plan.recover(lost))
        #expect(restored.list == lost && restored.outcomes == ["superseded", "released", "candidate"])
        #expect(restored.record?.draft.canarySeconds == RolloutDraft.manualPromotion)
        #expect(restored.plan.recover(lost) == nil)
    }
}
