import PullThrough
import Testing

@Suite("Name resolution plan")
struct NamePlanTests {
    private typealias Cached = NamePlan.Cached

    /// Of a name that upstream may change: fresh for a minute.
    private static func list(_ age: Int, needsRevalidation: Bool = false, isImported: Bool = false)
        -> NamePlan
    {
        plan(
            age, .limited(freshFor: .seconds(60)), needsRevalidation: needsRevalidation,
            isImported: isImported)
    }

    private static func plan(
        _ age: Int, _ lifetime: NamePlan.Lifetime, needsRevalidation: Bool = false, isImported: Bool = false
    ) -> NamePlan {
        NamePlan(
            cached: Cached(
                age: .seconds(age), lifetime: lifetime, needsRevalidation: needsRevalidation,
                isImported: isImported))
    }

    private static func open(_ plan: NamePlan) -> NamePlan {
        var plan = plan
        plan.cached?.isPublic = true
        return plan
    }

    private static func copy(_ plan: NamePlan) -> NamePlan {
        var plan = plan
        plan.cached?.isSecondHand = true
        return plan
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
        #expect(plan.step(isSlow: true) == step)
    }

    @Test(
        arguments: [
            (nothing, .fail), (list(59), .serve), (list(6000), .serve),
            (plan(0, .unlimited(isVerified: false)), .serve),
        ] as [(NamePlan, NamePlan.Step)])
    func cacheOnlyRequestTriggersNoFetch(plan: NamePlan, step: NamePlan.Step) {
        #expect(plan.step(mayAsk: false) == step)
    }

    @Test(
        arguments: [
            (nothing, .none, false, [.statement, .cached, .refusal]),
            (list(61, isImported: true), .none, false, [.cached]),
            (list(61), .none, false, [.statement, .cached, .refusal]),
            (nothing, .missing, true, [.imported]), (list(61), .missing, true, [.imported]),
            (list(61, isImported: true), .missing, false, [.cached]), (nothing, .refused, true, [.imported]),
            (list(61), .refused, false, []), (list(61), .refused, true, [.imported, .cached]),
            (open(list(61)), .refused, false, [.imported]),
            (open(list(61, isImported: true)), .refused, false, [.cached]),
            (list(61, isImported: true), .refused, false, []),
            (copy(list(61, isImported: true)), .missing, false, [.imported]),
            (copy(list(61, isImported: true)), .none, false, [.statement, .cached, .refusal]),
            (nothing, .refusedToEverybody, false, [.publicStatement, .imported, .cached]),
            (open(list(61)), .refusedToEverybody, false, [.publicStatement, .imported, .cached]),
            (list(61), .refusedToEverybody, false, []),
            (open(list(61, isImported: true)), .denied, false, []), (list(61), .denied, true, [.cached]),
        ] as [(NamePlan, NamePlan.Verdict, Bool, [NamePlan.FallbackSource])])
    func choosesFallbackAfterUpstreamFails(
        plan: NamePlan, verdict: NamePlan.Verdict, asNode: Bool, resorts: [NamePlan.FallbackSource]
    ) {
        #expect(plan.fallbackSources(after: verdict, asNode: asNode) == resorts)
    }

    @Test(arguments: [
        (list(59), true), (list(60), false), (plan(86_400, .unlimited(isVerified: false)), true),
    ])
    func marksExpiredEntryAsStale(plan: NamePlan, isFresh: Bool) {
        #expect(plan.cached?.isFresh == isFresh)
    }
}
