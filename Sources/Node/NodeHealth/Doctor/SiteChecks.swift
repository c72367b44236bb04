import Certificates
import ClientJoin
import FleetSiteJoin
import NodeConfig
import NodeEnvironment
import NodeTrust
import Problems
import StatusModel
import Support
import Upstream

/// Checks the enrollment of a node that has joined a site, or that is configured to.
package struct SiteChecks {
    private let configuration: NodeConfiguration

    package init(_ configuration: NodeConfiguration) { self.configuration = configuration }

    /// Returns the problems with the node's own settings.
    package var local: [Finding] {
        switch configuration.mode.site {
        case .absent: pendingToken
        case .enrolled(let enrollment): findings(for: enrollment)
        case .corrupt, .client, .corruptClient: configuration.siteProblems.map { Finding("site", $0) }
        }
    }

    private func findings(for enrollment: SiteEnrollment) -> [Finding] {
        let site = enrollment.profile.site
        let name = site.nodes.first { $0.key == enrollment.key }?.name ?? ""
        let node = Problem.SiteNode(site: site.name, node: name)
        var findings = configuration.siteConflicts.map { Finding("site", $0.worded(for: node)) }
        if let ineffective = configuration.distributed.ineffective {
            findings.append(
                .warning(
                    "site", "some of the head office's settings have \(ineffective)",
                    "unset them at the head office, or set them in this node's own configuration"))
        }
        if configuration.tls == nil, enrollment.certificate == nil {
            findings.append(
                .warning(
                    "site CA",
                    "this node has the key of the CA that the site's clients trust, and so would a thief",
                    "upgrade the head office and the site's nodes, run `edgenode site set \(enrollment.profile.site.name) "
                        + "--ca head-office` there, and run the clients' command again"))
        }
        if configuration.node.listen.allSatisfy(\.isLoopback) {
            findings.append(
                .warning(
                    "site", "node.listen lets only this machine connect",
                    "if other machines pull from this node, remove that setting and restart the node"))
        }
        return findings
            + configuration.upstream.parents.compactMap { HostsFile.problem(resolving: $0.origin.host) }.map {
                .bad("site", $0)
            }
    }

    private var pendingToken: [Finding] {
        guard let file = configuration.cluster.joinTokenFile,
            let text = try? NodeSecrets.joinToken(in: file), PastedToken.contains(SiteToken.prefix, in: text)
        else { return [] }
        return [.bad("site", "this node has not joined with the token in \(file) yet", "see edgenode status")]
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

    /// Checks that the head office, or the site of a client node, accepts the node's login.
    package func login() async -> [Finding] {
        if let site = configuration.clientProfile?.site, let nodes = SiteNodes(configuration) {
            return [await Self.login(at: nodes, of: site)]
        }
        guard let enrollment = configuration.enrollment else { return [] }
        let site = enrollment.profile.site.name
        do {
            let client = try await NodeSecrets.threads.get().run { [configuration] in
                try HeadOfficeClient(configuration)
            }
            _ = try await client.profile(for: enrollment)
            return [.good("site", "the head office accepts this node as a node of \(site)")]
        } catch let refusal as HeadOfficeClient.Refusal {
            return [
                .bad(
                    "site", "the head office rejects this node of \(site): \(refusal)",
                    "join again with a token from `edgenode site token \(site)`, or from `edgenode site add` if the site was removed"
                )
            ]
        } catch {
            return [.warning("site", "\(error)")]
        }
    }
}
