import FleetModel
import FleetPlan

/// A mistake that a driver makes on purpose, as a faulty planner would. Each must violate its invariant.
enum PlantedBug: CaseIterable {
    case holdsOnlyActive, takesFailedRunsForGood
    case lastSwitchWins
    case hidesFaultsOfActive, skipsRepairs
    case stocksOnePlatform, hidesMissingContent
    case runsForEachRevision, runsOutsideWindow
    case ignoresListsOfNeighbors, keepsRollbackOnItsNode, headOfficeKeepsNoRecords, installsBeforeMerge
    case pullsIgnoreRecords
    case parentPassesNoProfile
    case activatesPartialDownload, switchesHalfOfARevision
    case reportsOldProgress, ignoresWindow, takesAllForCanaries, promotesWithoutRuns
    case keepsFirstFailure

    var invariant: Invariant {
        switch self {
        case .holdsOnlyActive, .takesFailedRunsForGood: .lastGoodRelease
        case .lastSwitchWins: .reachableState
        case .hidesFaultsOfActive, .skipsRepairs: .activeRelease
        case .stocksOnePlatform, .hidesMissingContent: .headOfficeStock
        case .runsForEachRevision, .runsOutsideWindow: .runs
        case .ignoresListsOfNeighbors, .keepsRollbackOnItsNode, .headOfficeKeepsNoRecords,
            .installsBeforeMerge:
            .siteAgreement
        case .pullsIgnoreRecords: .releasedTags
        case .parentPassesNoProfile: .regionalParent
        case .activatesPartialDownload, .switchesHalfOfARevision: .consistentTags
        case .reportsOldProgress: .truthfulStatus
        case .ignoresWindow: .windows
        case .takesAllForCanaries, .promotesWithoutRuns: .canaries
        case .keepsFirstFailure: .convergence
        }
    }

    /// Changes what a plan is told.
    func distort(_ view: SiteView) -> SiteView {
        var view = view
        if self == .ignoresWindow { view.time?.minute = 0 }
        if self == .takesAllForCanaries { view.site.labels.append(SimulatedOperator.canaryLabel) }
        return view
    }

    /// Changes what a plan has decided.
    func distort(_ step: SitePlan.Step) -> SitePlan.Step {
        guard self == .holdsOnlyActive, case .hold(let installed, nil) = step else { return step }
        return .hold(Array(installed.prefix(1)), pending: nil)
    }
}
