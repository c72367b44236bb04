import ClientJoin
import NodeConfig
import NodeTrust
import Problems
import StatusModel
import Support

/// Checks the enrollment of a client node, and reports an enrollment that cannot be read.
package struct SiteChecks {
    private let configuration: NodeConfiguration

    package init(_ configuration: NodeConfiguration) { self.configuration = configuration }

    /// Returns the problems with the node's own settings.
    package var local: [Finding] {
        switch configuration.mode.site {
        case .absent, .enrolled: []
        case .corrupt, .client, .corruptClient: configuration.siteProblems.map { Finding("site", $0) }
        }
    }

    private static func login(at nodes: SiteNodes, of site: String) async -> Finding {
        let current = try? await nodes.currentEnrollment()
        let status = nodes.status
        if let problem = status.problem(at: site) { return Finding("site", problem) }
        guard case .connected(let address) = status else {
            return .warning("site", "the check of the site's nodes was canceled")
        }
        let count = pluralize(current?.profile.members.count ?? 1, "node")
        return .good(
            "site", "\(address) accepts this machine as a client node of \(site), which has \(count)")
    }

    /// Checks that the site of a client node accepts the node's login.
    package func login() async -> [Finding] {
        guard let site = configuration.clientProfile?.site, let nodes = SiteNodes(configuration) else {
            return []
        }
        return [await Self.login(at: nodes, of: site)]
    }
}
