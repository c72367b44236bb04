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

    /// Whether it lasts until an operator acts.
    var isAlarm: Bool {
        switch self {
        case .otherRules, .mostImages, .minutes, .unknownSites: true
        case .unreachable, .notRunning, .changed, .unreportedSites: false
        }
    }

    var description: String {
        let forget = "if a node is gone for good, run `edgenode retention --forget NODE`"
        let confirm = "check with `edgenode retention --dry-run`, and confirm with `edgenode retention --yes`"
        return switch self {
        case .unreachable(let nodes):
            "cannot get the rules, pulls and pins of \(nodes.joined(separator: ", ")) (unreachable, or an earlier release); \(forget)"
        case .unreportedSites(let sites):
            "\(sites.prefix(10).joined(separator: ", "))\(sites.count > 10 ? " and \(sites.count - 10) more" : "") may run these images, and did not report since the restore; to stop waiting, run `edgenode retention --forget SITE`"
        case .unknownSites(let file):
            "\(file) is corrupt or unreadable; remove it once `edgenode fleet` shows that all sites have reported since the restore"
        case .notRunning: "the node is not running, so it cannot ask its peers for their pulls and pins"
        case .changed: "the repository kept changing during the run; the next run will try again"
        case .otherRules(let nodes):
            "the retention rules or immutable_tags of \(nodes.joined(separator: ", ")) differ from this node's; give all nodes the same settings, or \(forget)"
        case .mostImages(let deleted, let total):
            "the rules would delete \(deleted) of its \(total) images; \(confirm)"
        case .minutes: "a period is in minutes, which may have been meant as months; \(confirm)"
        }
    }
}
