import FleetModel
import Problems
import Testing

@testable import FleetPlan

@Suite struct StockPlanTests {
    /// A head office with one rollout, whose attempts fail as a test says.
    private struct Office {
        var plan = StockPlan()
        var now = ContinuousClock.now
        var platforms = ["linux/amd64"]
        private(set) var list: Rollout?
        private var record: PublishedRollout?

        private var decisions: HeadOfficePlan {
            HeadOfficePlan("till", last: list, isOwn: true, record: record, reported: [], now: 1000)
        }

        var states: [RolloutStock.State] { list.map { plan.stock(of: $0).revisions.map(\.state) } ?? [] }

        mutating func create(_ build: Int, canaries: String? = nil) throws {
            let content = Builds(app: build).content
            apply(try decisions.create(draft(canaries: canaries), resolvedTo: content, author: nil))
        }

        mutating func rollBack() throws { apply(try decisions.rollBack(to: nil, author: nil)) }

        private mutating func apply(_ change: HeadOfficePlan.Change) {
            list = change.list
            record = change.record
            update()
        }

        mutating func update() {
            if let list { plan.update(list, record: record, platforms: platforms) }
        }

        /// Performs the attempts that are due, and returns their revisions.
        @discardableResult
        mutating func run(failing: Set<Int> = [], isOutage: Bool = false) -> [Int] {
            var attempted: [Int] = []
            while case .stock(let attempt) = plan.next(at: now) {
                var result = StockPlan.Result()
                if failing.contains(attempt.revision.revision) {
                    result.missing = [RolloutStock.Item("site/app:stable", reason: "404")]
                    result.hadOutage = isOutage
                }
                plan.finish(attempt, result, interval: .seconds(30), at: now)
                attempted.append(attempt.revision.revision)
            }
            return attempted
        }
    }

    @Test func theRevisionsInEffectComeFirstAndNoneIsCompleteBeforeItsCheck() throws {
        var office = Office()
        try office.create(0)
        try office.create(2)
        try office.create(4, canaries: "shop-a")
        #expect(office.states == [.checking, .checking, .checking])
        let first = office.run()
        #expect(first == [3, 2, 1])
        #expect(office.states == [.complete, .complete, .complete])

        office.platforms.append("linux/arm64")
        office.update()
        #expect(office.states == [.checking, .checking, .checking])
        let second = office.run()
        #expect(second == [3, 2, 1])
    }

    @Test func aCompleteRevisionIsCheckedAgainAfterFourIntervalsOrOnRequest() throws {
        var office = Office()
        try office.create(0)
        office.run()
        #expect(office.plan.next(at: office.now) == .wait(.seconds(120)))
        office.plan.recheck()
        office.run(failing: [1])
        #expect(office.states == [.incomplete])
    }

    @Test func anOutageIsAProblemFromItsThirdAttemptUntilTheContentArrives() throws {
        var office = Office()
        try office.create(0)
        for pause in [1, 2, 4, 8, 16, 32, 60, 60] {
            office.run(failing: [1], isOutage: true)
            #expect(office.plan.next(at: office.now) == .wait(.seconds(pause)))
            #expect(office.plan.problem?.code == (pause < 4 ? nil : "rollout_content_missing"))
            office.now += .seconds(pause)
        }
        office.run()
        #expect(office.plan.problem == nil)
    }

    @Test func aRevisionThatOnlyARollbackNeedsIsAWarning() throws {
        var office = Office()
        try office.create(0)
        try office.create(2)
        office.run(failing: [1])
        #expect(office.plan.problem?.code == "rollback_content_missing")
    }

    @Test func deltasFollowANewRevisionButNoRollback() throws {
        var office = Office()
        try office.create(0)
        let base = try #require(office.list)
        try office.create(2)
        let next = try #require(office.list)
        office.run()
        #expect(
            office.plan.next(at: office.now)
                == .computeDeltas(of: next, base: base, platforms: ["linux/amd64"]))
        try office.rollBack()
        office.run()
        #expect(office.plan.next(at: office.now) == .wait(.seconds(120)))
    }

    @Test func platformsAreThoseOfTheTargetsAndAssumedForUnknownOnes() {
        let list = Rollout("till", after: nil, Builds(app: 0).content, draft().delivery, now: 1)
        var fleet = FleetPlatforms([SitePlatforms(SiteIdentity(name: "lab"), ["linux/s390x"])])
        #expect(fleet.platforms(of: list) == ["linux/amd64", "linux/arm64"])
        fleet.sites.append(SitePlatforms(SiteIdentity(name: "shop-a"), ["linux/arm/v7"]))
        fleet.configured = ["linux/386"]
        #expect(fleet.platforms(of: list) == ["linux/386", "linux/arm/v7"])
        fleet.sites.append(SitePlatforms(SiteIdentity(name: "shop-b"), nil))
        #expect(fleet.platforms(of: list) == ["linux/386", "linux/amd64", "linux/arm/v7", "linux/arm64"])
    }
}
