import FleetHeadOffice
import FleetModel
import FleetProblems
import Glibc
import Gossip
import HTTPFront
import Logging
import NIOCore
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeTrust
import Problems
import PullThrough
import Support

/// Exchanges a token of `edgenode setup --add-node` for the head office's keys and settings.
package struct NodeAdmissionResponder: Responder {
    private let configuration: NodeConfiguration
    private let key: NodeKey
    private let audit: any AuditLog
    private let logger: Logger

    package static func route(
        _ configuration: NodeConfiguration, key: NodeKey, audit: any AuditLog, logger: Logger
    ) -> Router.Route {
        Router.Route(
            .exact(NodeAdmission.path), about: "POST adds a head office node with its token",
            Self(configuration: configuration, key: key, audit: audit, logger: logger))
    }

    package func respond(to request: Request) -> Answer {
        guard request.method == .post else {
            return .now(.text(.methodNotAllowed, "Method not allowed; use POST.", headers: ["Allow": "POST"]))
        }
        guard request.mayCarrySecrets else {
            return .now(
                .text(
                    .forbidden,
                    "tokens are accepted only over TLS; behind a proxy, set access.trusted_proxies"))
        }
        let body = request.body.map { Array($0.readableBytesView) } ?? []
        guard let join = try? JSONLimits().decode(NodeAdmission.Request.self, from: body),
            let secret = join.secret
        else { return .now(.text(.badRequest, "invalid request")) }
        return .later {
            do {
                let admission = try await StateFile.onThread { try admit(join.key, with: secret) }
                let host = admission.names.first ?? ""
                let token = SiteListing.Token.id(hash: SiteToken.hash(of: secret))
                audit.record(
                    AuditEvent(
                        .site, host, client: request.client,
                        reason: "join of the head office node \(join.key) with token \(token)"))
                logger.problems.record(
                    Problem(
                        .headOfficeNodeJoined, subject: host,
                        ["address": request.client ?? "an unknown address", "token": token, "key": join.key]))
                return .json(try JSONCoding.encode(admission))
            } catch let refusal as NodeInvitations.Refusal {
                // Unknown tokens are not recorded, so that strangers cannot fill the log.
                if let host = refusal.host {
                    audit.record(
                        AuditEvent(.site, host, client: request.client, reason: "join refused: \(refusal)"))
                }
                return .text(.forbidden, "\(refusal)")
            } catch {
                return .text(Status(503), "\(error)")
            }
        }
    }

    /// Blocks.
    private func admit(_ node: String, with secret: String) throws -> NodeAdmission {
        let data = DataDirectory(configuration.node.dataDirectory)
        // A request with an unknown token costs only the read of one small file.
        var saved = try NodeInvitations.read(in: data)
        _ = try saved.redeem(secret, by: node, revoked: [], now: time(nil))
        let revoked = try ClusterDirectory(data).revokedKeys()
        let invitation = try NodeInvitations.change(in: data) {
            try $0.redeem(secret, by: node, revoked: revoked, now: time(nil))
        }
        return try NodeAdmission(
            for: invitation.host, settingsFile: invitation.settingsFile, configuration: configuration,
            key: key)
    }
}
