import PullThrough
import Testing

@Suite("Name resolution plan")
struct NamePlanTests {
    private typealias Cached = NamePlan.Cached

    /// Of a name that upstream may change: fresh for a minute.
    private static func list(_ age: Int, needsRevalidation: Bool = false) -> NamePlan {
        plan(age, .limited(freshFor: .seconds(60)), needsRevalidation: needsRevalidation)
    }

    private static func plan(_ age: Int, _ lifetime: NamePlan.Lifetime, needsRevalidation: Bool = false)
        -> NamePlan
    {
        NamePlan(cached: Cached(age: .seconds(age), lifetime: lifetime, needsRevalidation: needsRevalidation))
    }

    private static let nothing = NamePlan(cached: nil)

    @Test(
        arguments: [
            (nothing, .ask), (list(0), .serve), (list(59), .serve), (list(60), .ask),
            (list(30, needsRevalidation: true), .ask), (plan(86_400 * 365, .unlimited()), .serve),
            (plan(0, .unlimited(isVerified: false)), .serveAndAsk),
        ] as [(NamePlan, NamePlan.Step)])
    func choosesActionBeforeUpstreamResponds(plan: NamePlan, step: NamePlan.Step) {
        #expect(plan.step() == step)
    }

    @Test(
        arguments: [(nothing, .ask), (list(59), .serve), (list(60), .serveAndAsk)]
            as [(NamePlan, NamePlan.Step)])
    func servesCachedEntryWithoutWaitingForSlowUpstream(plan: NamePlan, step: NamePlan.Step) {
        #expect(plan.step(isSilent: true) == step)
    }

    @Test(
        arguments: [
            (nothing, .fail), (list(59), .serve), (list(6000), .serve),
            (plan(0, .unlimited(isVerified: false)), .serve),
        ] as [(NamePlan, NamePlan.Step)])
    func cacheOnlyRequestTriggersNoFetch(plan: NamePlan, step: NamePlan.Step) {
        #expect(plan.step(mayAsk: false) == step)
    }

    @Test(arguments: [
        (list(59), true), (list(60), false), (plan(86_400, .unlimited(isVerified: false)), true),
    ])
    func marksExpiredEntryAsStale(plan: NamePlan, isFresh: Bool) {
        #expect(plan.cached?.isFresh == isFresh)
    }
}
