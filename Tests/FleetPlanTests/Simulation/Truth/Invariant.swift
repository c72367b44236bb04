/// What the simulation checks. Tests/README.md describes each.
enum Invariant: CaseIterable {
    case lastGoodRelease, reachableState, activeRelease, headOfficeStock, runs, siteAgreement, regionalParent
    case releasedTags, consistentTags, truthfulStatus, windows, canaries, convergence
}

struct Violation: CustomStringConvertible {
    let invariant: Invariant
    let detail: String

    var description: String { "\(invariant): \(detail)" }
}
