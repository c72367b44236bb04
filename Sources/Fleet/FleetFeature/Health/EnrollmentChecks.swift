import Certificates
import FleetSiteJoin
import NodeConfig
import NodeEnvironment
import NodeTrust
import Problems
import StatusModel
import Support
import Upstream

/// Checks the enrollment of a node that has joined a site, or that is configured to.
struct EnrollmentChecks {
    private let configuration: NodeConfiguration

    init(_ configuration: NodeConfiguration) { self.configuration = configuration }

    /// Returns the problems with the node's own settings. Blocks.
    var local: [Finding] {
        switch configuration.mode.site {
        case .absent: pendingToken
        case .enrolled(let enrollment): findings(for: enrollment)
        case .corrupt, .client, .corruptClient: []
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

    /// Checks that the head office accepts the node's login.
    func login() async -> [Finding] {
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
