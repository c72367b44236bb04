import PullThrough
import Testing

@Suite("Name resolution after a failure")
struct NamePlanFailureTests {
    private typealias Sources = [NamePlan.FallbackSource]

    private static func plan(
        isPublic: Bool = false, isImported: Bool = false, isSecondHand: Bool = false, mayLogIn: Bool = false,
        for audience: NamePlan.Audience = .client
    ) -> NamePlan {
        var cached = NamePlan.Cached(
            age: .seconds(61), lifetime: .limited(freshFor: .zero), isImported: isImported)
        cached.isPublic = isPublic
        cached.isSecondHand = isSecondHand
        var plan = NamePlan(cached: cached)
        plan.clientMayLogIn = mayLogIn
        plan.audience = audience
        return plan
    }

    private static let nothing = NamePlan(cached: nil)
    private static let closed = plan()
    private static let open = plan(isPublic: true)
    private static let ownImport = plan(isPublic: true, isImported: true)
    private static let privateImport = plan(isImported: true)
    private static let copiedImport = plan(isImported: true, isSecondHand: true)

    @Test(
        arguments: [
            (nothing, .none, false, [.statement, .cached, .refusal]),
            (closed, .none, false, [.statement, .cached, .refusal]),
            (privateImport, .none, false, [.cached]),
            (copiedImport, .none, false, [.statement, .cached, .refusal]),
            (nothing, .missing, true, [.imported]),
            (closed, .missing, true, [.imported]),
            (privateImport, .missing, false, [.cached]),
            (copiedImport, .missing, false, [.imported]),
            (ownImport, .denied, false, []),
            (closed, .denied, true, [.cached]),
            (open, .deniedBySite, true, []),
        ] as [(NamePlan, NamePlan.Verdict, Bool, [NamePlan.FallbackSource])])
    func choosesFallbacksWithoutCheckingForAnIncident(
        plan: NamePlan, verdict: NamePlan.Verdict, asNode: Bool, sources: [NamePlan.FallbackSource]
    ) {
        #expect(plan.recovery(after: verdict, asNode: asNode) == NamePlan.Recovery(sources: sources))
    }

    @Test(
        arguments: [
            (open, .refused, false, [.imported]),
            (open, .refused, true, [.imported]),
            (open, .rejected, false, [.imported]),
            (open, .rejected, true, [.imported, .cached]),
            (closed, .refused, false, []),
            (closed, .rejected, false, []),
            (closed, .refused, true, [.imported, .cached]),
            (plan(mayLogIn: true), .refused, true, [.imported]),
            (closed, .rejected, true, [.imported, .cached]),
            (ownImport, .refused, false, [.cached]),
            (privateImport, .refused, false, []),
            (plan(isImported: true, mayLogIn: true), .refused, true, [.cached]),
        ] as [(NamePlan, NamePlan.Verdict, Bool, [NamePlan.FallbackSource])])
    func passesRefusalOnUnlessTheNodesOwnLoginWasRejected(
        plan: NamePlan, verdict: NamePlan.Verdict, asNode: Bool, sources: [NamePlan.FallbackSource]
    ) {
        #expect(plan.recovery(after: verdict, asNode: asNode).sources == sources)
    }

    @Test(arguments: [NamePlan.Verdict.refused, .rejected])
    func incidentExcusesOnlyWhatUpstreamServedToEverybody(verdict: NamePlan.Verdict) {
        let ofIncident: Sources = [.publicStatement, .imported, .cached]
        #expect(Self.open.recovery(after: verdict, asNode: false).duringIncident == ofIncident)
        #expect(
            Self.nothing.recovery(after: verdict, asNode: false)
                == NamePlan.Recovery(first: [.imported], duringIncident: ofIncident, sources: []))
        for plan in [Self.closed, Self.ownImport, Self.copiedImport] {
            #expect(plan.recovery(after: verdict, asNode: true).duringIncident == nil)
        }
    }

    @Test(
        arguments: [
            (.outage, .client, true), (.outage, .clientWithFallback, true), (.outage, .prefetch, false),
            (.rateLimit, .client, true), (.rateLimit, .clientWithFallback, false),
            (.rateLimit, .prefetch, false),
            (.blocked, .client, false), (.blocked, .clientWithFallback, false), (.blocked, .prefetch, false),
        ] as [(DeliveryObstacle, NamePlan.Audience, Bool)])
    func undeliveredBuildIsReplacedOnlyForSomeClients(
        obstacle: DeliveryObstacle, audience: NamePlan.Audience, isReplaced: Bool
    ) {
        let sources = Self.plan(for: audience).fallbackSources(after: .undelivered(obstacle), asNode: false)
        #expect(sources == (isReplaced ? [.statement, .cached] : []))
        let build = NamePlan.Build(origin: .upstream, confirmedFor: .seconds(3600))
        let builds = NamePlan.earlierBuilds(replacing: build, because: .undelivered(obstacle), for: audience)
        #expect(builds == (isReplaced ? [.previous] : []))
        let imported = Self.plan(isImported: true, for: audience)
        #expect(imported.fallbackSources(after: .undelivered(obstacle), asNode: false) == [.cached])
    }

    @Test(
        arguments: [
            (.upstream, 0, .upstreamDown, [.previous, .ofNeighbor]),
            (.upstream, 5, .upstreamDown, [.previous]),
            (.upstream, 5, .undelivered(.outage), [.previous, .ofNeighbor]),
            (.upstream, 600, .undelivered(.outage), [.previous]),
            (.peers, 0, .upstreamDown, [.ofNeighbor]),
            (.peers, 5, .upstreamDown, []),
            (.imported, 0, .upstreamDown, []),
        ] as [(NamePlan.Build.Origin, Int, NamePlan.Hindrance, [NamePlan.EarlierBuild])])
    func neighborsBuildReplacesOnlyOneThatNoMachineRuns(
        origin: NamePlan.Build.Origin, seconds: Int, hindrance: NamePlan.Hindrance,
        builds: [NamePlan.EarlierBuild]
    ) {
        let build = NamePlan.Build(origin: origin, confirmedFor: .seconds(seconds))
        #expect(NamePlan.earlierBuilds(replacing: build, because: hindrance, for: .client) == builds)
    }

    @Test(
        arguments: [
            (false, false, [], nil),
            (false, false, [.outage], .undelivered(.outage)),
            (false, false, [.outage, .rateLimit], .undelivered(.rateLimit)),
            (false, false, [.blocked, .rateLimit], .undelivered(.blocked)),
            (true, false, [.blocked], .upstreamDown),
            (true, true, [], .undelivered(.rateLimit)),
        ] as [(Bool, Bool, [DeliveryObstacle], NamePlan.Hindrance?)])
    func strictestObstacleDecidesUnlessUpstreamIsDown(
        isUnusable: Bool, isPaused: Bool, obstacles: [DeliveryObstacle], hindrance: NamePlan.Hindrance?
    ) {
        #expect(
            NamePlan.Hindrance(isUnusable: isUnusable, isPaused: isPaused, obstacles: obstacles) == hindrance)
    }

    @Test(arguments: [(true, false, false), (true, true, true), (false, false, true)])
    func hiddenEntryTurnsAFailureIntoAChallenge(isAnswer: Bool, isImported: Bool, challenges: Bool) {
        #expect(NamePlan.challenges(isAnswer: isAnswer, hiddenEntryIsImported: isImported) == challenges)
    }
}
