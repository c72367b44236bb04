import FleetPages  // keep
import Problems
import StatusReport

extension NodeStatus {
    /// - Parameter siteName: the name for `site`, if only problems make it appear.
    mutating func setSiteProblems(from snapshot: ProblemRegistry.Snapshot, siteName: String) {
        let ofSite = snapshot.siteProblems.errors.map(\.description)
        if site == nil, !ofSite.isEmpty { siteProgress = Site(name: siteName, rollouts: [:], problems: []) }
        siteProgress?.problems = ofSite
    }
}

extension ProblemRegistry.Snapshot {
    fileprivate var siteProblems: [Problem] {
        let ofSite = bySource.filter { source, _ in
            if case .site = source { true } else { false }
        }
        return ofSite.values.joined().mostSevereFirst
    }
}
