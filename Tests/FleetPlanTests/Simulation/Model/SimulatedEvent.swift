/// The kinds of events that the seeds must reach, or the invariants would prove little.
enum SimulatedEvent: CaseIterable {
    // Commands
    case release, candidate, sameContentAgain, promotion, rollback, removal, labelChange, siteSettings, retry
    case siteRollback, siteRollbackUndone

    // Faults
    case outage, lostWAN, powerCut, nodeOff, wrongClock, replacedMachine, smallDisk, fullDisk, corruption
    case accessMistake, headOfficeOutage, headOfficeRestore, parentOutage, registryOutage, registryCleanup
    case headOfficeCorruption

    // What the fleet does
    case listReceived, listFromNeighbor, listRecovered, newLabels
    case profileThroughParent, fallbackRoute, forwardedReport
    case download, activation, earlySettings, canaryPassed, stocked, stockMissing, repair, givenUpForSpace
    case sharedTagDecided, untargetedReleased, rollbackFromNeighbor, restoreDrill
    case recordFromHeadOffice, revisionFromHeadOffice, rollbackOutlastsMachine, directPull, pullPastNode
    case runSucceeded, runFailed, runPostponed, runInterrupted, runRetried, runOnClientNode

    // What the head office shows
    case shownFailed, shownRolledBack, shownPending, shownFetching, shownWaiting, shownComplete

    /// Whether the event shows that the fleet has not settled yet.
    var isProgress: Bool {
        switch self {
        case .listReceived, .listRecovered, .download, .activation, .earlySettings, .canaryPassed, .stocked,
            .rollbackFromNeighbor, .untargetedReleased, .runSucceeded, .runFailed, .newLabels, .repair:
            true
        default: false
        }
    }
}
