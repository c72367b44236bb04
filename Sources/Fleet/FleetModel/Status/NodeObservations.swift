import FleetProblems
import NodeTrust
import Problems

/// Finds the problems that only the head office can see, by comparing a node's report with its own records.
struct NodeObservations {
    private static let skewLimit = Duration.seconds(300)

    let node: FleetStatus.Node
    let report: NodeReport
    let site: String
    let record: SiteRecord?
    /// The site that the latest report of the node's key names.
    let latestSite: String

    /// Nil unless the node has joined with a token. An adopted node takes neither a profile nor requests from the head
    /// office, and does not report on its settings.
    var joinedNode: Problem.SiteNode? { report.settings == nil ? nil : listedNode }

    private var listedNode: Problem.SiteNode? {
        record == nil ? nil : Problem.SiteNode(site: site, node: node.name)
    }

    var problems: [Problem] {
        let timeZone = timeZoneProblem?.worded(for: joinedNode)
        return [keyProblem?.worded(for: listedNode), clockProblem, timeZone, routeProblem].compactMap(\.self)
    }

    private var routeProblem: Problem? {
        record != nil && report.isIndirect ? Problem(.nodeIndirect, subject: node.name) : nil
    }

    private var keyProblem: Problem? {
        if node.cloned == true { return Problem(.nodeCloned, subject: node.name, ["key": node.key]) }
        guard record == nil, latestSite != site else { return nil }
        return Problem(.siteRenamed, subject: node.name, ["current": latestSite, "former": site])
    }

    private var clockProblem: Problem? {
        guard let skew = node.clockSkewSeconds else { return nil }
        let minutes = (abs(skew) + 30) / 60
        let difference = minutes < 120 ? "\(minutes) minutes" : "\((minutes + 30) / 60) hours"
        if .seconds(skew) > Self.skewLimit {
            return Problem(.clockAhead, subject: node.name, ["difference": difference])
        }
        // A regional parent can hold a report for one interval.
        guard .seconds(-skew) > Self.skewLimit + report.interval else { return nil }
        return Problem(.clockBehind, subject: node.name, ["difference": difference])
    }

    private var timeZoneProblem: Problem? {
        guard let wanted = record?.timeZone, let actual = node.timeZone, wanted != actual else { return nil }
        return Problem(.timeZoneDiffers, subject: node.name, ["actual": actual, "wanted": wanted])
    }
}
