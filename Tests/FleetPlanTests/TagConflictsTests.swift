import FleetModel
import FleetPlan
import Support
import Testing

struct TagConflictsTests {
    private let sites = [
        SiteIdentity(name: "shop-1", labels: ["ring=early"]),
        SiteIdentity(name: "shop-2", labels: ["ring=late"]),
    ]

    private func content(proxy build: Int) throws -> Rollout.Content {
        let digest = "sha256:" + String(repeating: "\(build)", count: 64)
        let json =
            #"{"files":[],"images":[{"repository":"site/proxy","tag":"stable","digest":"\#(digest)","private":false}]}"#
        return try JSONCoding.decode(Rollout.Content.self, from: Array(json.utf8))
    }

    private func rollout(_ name: String, proxy build: Int, to target: String = "shop-*", at time: Int64)
        throws -> Rollout
    {
        var delivery = Rollout.Delivery()
        delivery.targets = [SiteSelector(rawValue: target)]
        return Rollout(name, after: nil, try content(proxy: build), delivery, now: time)
    }

    private func outcomes(_ rollouts: Rollout...) -> [String] {
        TagConflicts(among: rollouts, at: sites).conflicts.map {
            "\($0.winner.rollout) over \($0.loser) at \($0.sites.sorted().joined(separator: " "))"
        }
    }

    @Test func theSameBuildOrOtherSitesAreNoConflict() throws {
        #expect(try outcomes(rollout("app", proxy: 1, at: 1), rollout("kiosk", proxy: 1, at: 2)).isEmpty)
        let early = try rollout("early", proxy: 1, to: "ring=early", at: 1)
        #expect(try outcomes(early, rollout("late", proxy: 2, to: "ring=late", at: 2)).isEmpty)
    }

    @Test func theNewestRevisionWinsUnlessAnotherIsARollback() throws {
        var app = try rollout("app", proxy: 1, at: 1)
        let kiosk = try rollout("kiosk", proxy: 2, at: 2)
        #expect(outcomes(app, kiosk) == ["kiosk over app at shop-1 shop-2"])
        app.restores = 1
        #expect(outcomes(app, kiosk) == ["app over kiosk at shop-1 shop-2"])
    }

    @Test func eachSiteHasItsOwnWinner() throws {
        let found = try outcomes(
            rollout("app", proxy: 1, at: 1), rollout("kiosk", proxy: 2, at: 2),
            rollout("trial", proxy: 3, to: "ring=early", at: 3))
        #expect(
            found == ["kiosk over app at shop-2", "trial over app at shop-1", "trial over kiosk at shop-1"])
    }

    @Test func aRevisionIsNewerThanItsRivalsEvenIfTheClockWasSetBack() throws {
        let kiosk = try rollout("kiosk", proxy: 2, at: 5000)
        let plan = HeadOfficePlan(
            "app", last: nil, isOwn: true, record: nil, reported: [], others: [kiosk], now: 1000)
        var draft = RolloutDraft()
        draft.delivery = kiosk.delivery
        let app = try #require(try plan.create(draft, resolvedTo: content(proxy: 1), author: nil).list)
        #expect(outcomes(app, kiosk) == ["app over kiosk at shop-1 shop-2"])
    }
}
