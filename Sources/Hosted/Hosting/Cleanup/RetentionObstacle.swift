import HostingProblems
import Problems

/// The reason why a retention run leaves a repository as it is.
enum RetentionObstacle: Error, CustomStringConvertible {
    case unreachable([String])
    case notRunning
    case changed
    case otherRules([String])
    case mostImages(deleted: Int, total: Int)
    case minutes
    case unreportedSites([String])
    case unknownSites(file: String)

    /// Returns nil unless the obstacle lasts until an operator acts.
    func problem(in repositories: [String]) -> Problem? {
        let names = repositories.abbreviatedList(limit: 1)
        return switch self {
        case .otherRules(let nodes):
            Problem(.retentionPausedByPeer, ["repositories": names, "nodes": nodes.joined(separator: ", ")])
        case .mostImages(let deleted, let total):
            Problem(
                .retentionDeletionUnconfirmed,
                ["repositories": names, "deleted": "\(deleted)", "total": "\(total)"])
        case .minutes: Problem(.retentionPeriodUnconfirmed, ["repositories": names])
        case .unknownSites(let file): Problem(.retentionSitesUnknown, ["repositories": names, "file": file])
        case .unreachable, .notRunning, .changed, .unreportedSites: nil
        }
    }

    var description: String {
        let forget = "if a node is gone for good, run `edgenode retention --forget NODE`"
        let remedy = problem(in: [])?.remedy ?? ""
        return switch self {
        case .unreachable(let nodes):
            "cannot get the rules, pulls and pins of \(nodes.joined(separator: ", ")) (unreachable, or an earlier release); \(forget)"
        case .unreportedSites(let sites):
            "\(sites.abbreviatedList(limit: 10)) may run these images, and did not report since the restore; to stop waiting, run `edgenode retention --forget SITE`"
        case .unknownSites(let file):
            "\(file) is corrupt or unreadable; \(remedy)"
        case .notRunning: "the node is not running, so it cannot ask its peers for their pulls and pins"
        case .changed: "the repository kept changing during the run; the next run will try again"
        case .otherRules(let nodes):
            "the retention rules or immutable_tags of \(nodes.joined(separator: ", ")) differ from this node's; \(remedy)"
        case .mostImages(let deleted, let total):
            "the rules would delete \(deleted) of its \(total) images; \(remedy)"
        case .minutes: "a period is in minutes, which may have been meant as months; \(remedy)"
        }
    }
}
