import HostingProblems
import Problems

/// The problems that the fleet adds to the catalog.
package enum FleetProblems {
    package static let sections: [ProblemCatalog.Section] = [
        ProblemCatalog.enrollment, ProblemCatalog.rollouts, ProblemCatalog.link, ProblemCatalog.clients,
        ProblemCatalog.failedPulls, ProblemCatalog.headOffice, ProblemCatalog.fleet,
    ]

    /// Whether only the head office raises a code, so that a site's claim of it must not become a command to run.
    package static func isHeadOfficeCode(of problem: Problem) -> Bool {
        let aboutReports: [ProblemCode] = [
            .problemsOmitted, .alarmsOmitted, .olderNodeAlarm, .clientNodeCloned,
        ]
        let codes = [ProblemCatalog.headOffice, ProblemCatalog.fleet, ProblemCatalog.failedPulls].flatMap(
            \.codes)
        return codes.contains(where: problem.has) && !aboutReports.contains(where: problem.has)
    }
}

extension Problem {
    /// Creates a problem that a site has reported. Its code may be from any layer, or from a later release.
    package init(
        reported code: String, severity: Severity, subject: String, facts: [String: String],
        since: Int64? = nil
    ) {
        // Reading the sections makes their codes known by name.
        _ = (HostingProblems.sections, FleetProblems.sections)
        self.init(code: code, severity: severity, subject: subject, facts: facts, since: since)
    }
}
