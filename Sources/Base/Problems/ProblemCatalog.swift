/// All codes of problems. Each file in `Catalog` declares one section.
package enum ProblemCatalog {
    package struct Section: Sendable {
        package let title: String
        package let codes: [ProblemCode]
    }

    package static let sections: [Section] = [
        node, machine, access, hosting, kubernetes, site, link, clients, localClients, failedPulls,
        headOffice, fleet,
        clientNodes,
    ]

    package static var codes: [ProblemCode] { sections.flatMap(\.codes) }

    private static let byName = Dictionary(codes.map { ($0.name, $0) }) { first, _ in first }

    /// Whether only the head office raises a code, so that a site's claim of it must not become a command to run.
    package static func isHeadOfficeCode(of problem: Problem) -> Bool {
        let aboutReports: [ProblemCode] = [
            .problemsOmitted, .alarmsOmitted, .olderNodeAlarm, .clientNodeCloned,
        ]
        let codes = headOffice.codes + fleet.codes + failedPulls.codes
        return codes.contains(where: problem.has) && !aboutReports.contains(where: problem.has)
    }

    package static func code(named name: String) -> ProblemCode? { byName[name] }
}
