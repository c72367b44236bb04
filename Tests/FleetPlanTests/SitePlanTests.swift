import Bandwidth
import FleetModel
import Testing

@testable import FleetPlan

struct SitePlanTests {
    var view = SiteView(node: nodeID(1), name: "till-1", site: SiteIdentity(name: "shop-1"))
    var installed: InstalledRollout?
    var isInitial = false
    var survey = SitePlan.Survey()
    /// The results of the measurements of space, in order.
    var spaces: [SitePlan.Space] = []
    var denied: SitePlan.Check?
    var steps: [SitePlan.Step] = []
    private var last: Rollout?

    init() {
        view.time = WeekTime(day: 0, minute: 12 * 60)
        survey.isComplete = false
        survey.neededBytes = 10 << 20
    }

    mutating func revision(_ draft: RolloutDraft = draft(), settings: String? = nil) -> Rollout {
        var content = Builds(app: 2 * (last?.revision ?? 0)).content
        content.settings = settings
        var next = Rollout("till", after: last, content, draft.delivery, now: 1)
        if !next.promoted { next.released = last?.releasedRevision.map(Rollout.Release.init) }
        last = next
        return next
    }

    @discardableResult
    mutating func run(_ rollout: Rollout) -> RolloutProgress {
        var plan = SitePlan(rollout, installed: installed, isInitial: isInitial, view)
        var outcome = SitePlan.Outcome.done
        steps = []
        while true {
            let step = plan.next(after: outcome, view)
            steps.append(step)
            outcome = .done
            switch step {
            case .finish(let result): return result
            case .save(let next): installed = next
            case .survey: outcome = .survey(survey)
            case .fetch: outcome = .survey(SitePlan.Survey())
            case .measureSpace: outcome = .space(spaces.isEmpty ? Self.space(99, 99) : spaces.removeFirst())
            case .check(let check, _) where check == denied: outcome = .denied("denied")
            default: break
            }
        }
    }

    static func space(_ forContent: Int64, _ besideDeltas: Int64) -> SitePlan.Space {
        SitePlan.Space(forContent: forContent << 20, besideDeltas: besideDeltas << 20)
    }

    var hasFetched: Bool { steps.contains { if case .fetch = $0 { true } else { false } } }

    @Test mutating func holdsBeforeItFetchesAndChecksBeforeItSwitches() {
        let (first, second) = (revision(), revision())
        run(first)
        let result = run(second)
        #expect(result.state == .complete)
        let (old, new) = (first.content, second.content)
        let expected: [SitePlan.Step] = [
            .check(.tags, new), .check(.policy, new), .hold([old], pending: new), .survey(second),
            .countTransfer(second, plainBytes: 10 << 20), .measureSpace, .fetch(second, during: nil),
            .fetchAttachments(new), .check(.requirements, new), .check(.checksums, new),
            .hold([old, new], pending: nil), .switchTags(new), .save(installed), .endFirstInstall,
            .hold([new, old], pending: nil), .check(.clients, new),
        ]
        #expect(Array(steps.dropLast()) == expected)
    }

    @Test(
        arguments: [
            ([space(10, 10)], true, true),
            ([space(10, 9), space(20, 19)], true, false),
            ([space(10, 0), space(20, 9)], true, true),
            ([space(5, 0), space(10, 0)], true, false),
            ([space(1, 1), space(9, 9)], false, true),
        ] as [([SitePlan.Space], Bool, Bool)])
    mutating func givesUpThePreviousRevisionOnlyIfThatHelps(
        spaces: [SitePlan.Space], completes: Bool, keepsPrevious: Bool
    ) {
        let (first, second, third) = (revision(), revision(), revision())
        run(first)
        run(second)
        self.spaces = spaces
        let result = run(third)
        #expect(result.state == (completes ? .complete : .failed))
        let dropped = steps.contains {
            if case .save(let saved) = $0 { saved?.previous == nil } else { false }
        }
        #expect(dropped != keepsPrevious)
        guard !completes else { return }
        #expect(result.detail?.hasPrefix("not enough space: needs 11 MiB, has 9 MiB") == true)
        #expect(steps.dropLast().last == .hold([second.content, first.content], pending: nil))
    }

    @Test(arguments: [(23 * 60, true), (12 * 60, false), (nil, false)] as [(Int?, Bool)])
    mutating func fetchesOnlyInAWindowThatIsKnownToBeOpen(minute: Int?, isOpen: Bool) {
        view.time = minute.map { WeekTime(day: 0, minute: $0) }
        let rollout = revision(draft(window: "22:00-06:00"))
        let result = run(rollout)
        #expect(result.detail == (isOpen ? nil : "for the window 22:00-06:00"))
        #expect(hasFetched == isOpen)
    }

    @Test(arguments: ["shop-0", "shop-1"])
    mutating func aNewMachineGetsTheReleasedRevisionAtOnce(canary: String) {
        isInitial = true
        let released = revision(draft(window: "22:00-06:00"))
        let candidate = revision(draft(canaries: canary, window: "22:00-06:00"))
        let result = run(candidate)
        #expect(result.state == .waiting)
        #expect(installed?.active.id == released.id)
        #expect(
            steps[2...4] == [
                .hold([released.content], pending: nil), .survey(released), .switchTags(released.content),
            ])
    }

    @Test mutating func oneOfThreeNodesFetchesAndTheOthersWaitForIt() {
        let rollout = revision(draft(replicas: 1))
        var results: [RolloutProgress.State] = []
        for number in 1...3 {
            installed = nil
            view.node = nodeID(number)
            view.neighbors = (1...3).filter { $0 != number }.map(nodeID)
            survey.isAtNeighbors = false
            let result = run(rollout)
            results.append(result.state)
            guard result.state == .waiting else { continue }
            survey.isAtNeighbors = true
            let later = run(rollout)
            #expect(later.state == .complete && !hasFetched)
        }
        #expect(results.count { $0 == .complete } == 1)
    }

    @Test mutating func settingsThatMayLiftADenialApplyFirstAndOnlyOnce() {
        let (first, second) = (revision(settings: "deny"), revision(settings: "allow"))
        run(first)
        denied = .policy
        let (early, repeated) = (run(second), run(second))
        #expect(early == SitePlan.waitingForSettings)
        #expect(repeated.state == .failed)
        #expect(installed?.settings == "allow" && installed?.active == first)
    }

    @Test mutating func aLocalRollbackLastsUntilOtherContentIsSigned() throws {
        let (first, second, third) = (revision(), revision(), revision())
        run(first)
        run(second)
        try installed?.rollBack(from: second, to: nil)
        let stayed = run(second)
        #expect(stayed.state == .rolledBack && steps.contains(.switchTags(first.content)))
        run(third)
        #expect(installed?.active == third && installed?.rejected == nil)
    }

    @Test mutating func aSiteKeepsARolloutThatDropsItUntilTheRolloutIsRemoved() {
        let first = revision()
        run(first)
        var second = revision()
        second.delivery.targets = [SiteSelector(rawValue: "ship-*")]
        let dropped = run(second)
        #expect(dropped.state == .untargeted && installed?.active == first)
        second.removed = true
        run(second)
        #expect(installed == nil && steps.contains(.hold([], pending: nil)))
    }

    @Test mutating func failuresBackOffAndARemovalEndsTheAttempts() {
        var progress = SiteProgress()
        var rollout = revision()
        let pauses = (0..<10).map { _ in
            progress.finish(RolloutProgress(.failed), of: rollout, interval: .seconds(30))
        }
        #expect(pauses == [2, 4, 8, 16, 32, 64, 128, 256, 256, 256].map { Duration.seconds($0) })
        #expect(progress.started == ["till"])
        rollout.removed = true
        let pause = progress.finish(RolloutProgress(.untargeted), of: rollout, interval: .seconds(30))
        #expect(pause == nil && progress.report(on: [(rollout, false)], rejections: [:]).isEmpty)
    }
}
