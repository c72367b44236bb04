import FleetHeadOffice
import FleetSite
import Glibc
import Gossip
import HTTPFront
import Logging
import NodeCluster
import NodeConfig
import NodeEnvironment
import PeerExchange
import Support

/// Lists and revokes the tokens of `edgenode setup --add-node`, at this node and at the other head office nodes.
package struct NodeTokenService: NodeTokenRegistry {
    /// A node's response to a peer (Sources/Fleet/wire-formats.md).
    private struct Reply: Codable, Sendable {
        let tokens: [SiteListing.Token]
        let revocation: NodeTokenRevocation?
    }

    /// Serves this node's tokens to another head office node, and passes its other requests on.
    private struct PeerResponder: Responder {
        let service: NodeTokenService
        let next: any Responder

        func respond(to request: Request) -> Answer {
            guard request.target == NodeTokenService.path else { return next.respond(to: request) }
            let id = QueryFields(request.query).values("revoke").first
            return .later {
                do { return .json(try JSONCoding.encode(try await service.ownReply(revoking: id))) } catch {
                    return .text(.internalServerError, "\(error)")
                }
            }
        }
    }

    private static let path = "/api/v1/head-office/tokens"
    private static let timeout = Duration.seconds(5)

    private let data: DataDirectory
    /// Nil unless the cluster is formed by invitations, because `setup --add-node` refuses every other kind.
    private let cluster: ClusterRuntime?

    package init(_ configuration: NodeConfiguration, cluster: ClusterRuntime?) {
        data = DataDirectory(configuration.node.dataDirectory)
        if case .invitation = configuration.mode.cluster {
            self.cluster = cluster
        } else {
            self.cluster = nil
        }
    }

    package func pending() async -> (tokens: [SiteListing.Token], notes: [String]) {
        let (replies, notes) = await askAll(revoking: nil)
        return (replies.flatMap(\.tokens).sorted { ($0.expires, $0.id) < ($1.expires, $1.id) }, notes)
    }

    package func revoke(id: String) async -> (revocation: NodeTokenRevocation?, notes: [String]) {
        let (replies, notes) = await askAll(revoking: id)
        return (replies.compactMap(\.revocation).first, notes)
    }

    /// Adds the route for tokens to a member's routes if it and this node are both head office nodes.
    package func responder(for peer: PeerIdentity, over routes: any Responder) -> any Responder {
        guard peer.roles.contains(.headOffice), hasHeadOfficeRoles else { return routes }
        return PeerResponder(service: self, next: routes)
    }

    /// Replaces the secrets that release 0.5.0 has stored with their hashes.
    package func hashStoredSecrets(logger: Logger) async {
        do { try await StateFile.onThread { try NodeInvitations.hashSecrets(in: data) } } catch {
            logger.error("failed to hash the stored tokens of setup --add-node: \(error)")
        }
    }

    private var hasHeadOfficeRoles: Bool { cluster?.gossip.roles.contains(.headOffice) == true }

    /// Asks this node first, and stops at the node that has revoked the token.
    private func askAll(revoking id: String?) async -> (replies: [Reply], notes: [String]) {
        var (replies, notes) = ([Reply](), [String]())
        do { replies.append(try await ownReply(revoking: id)) } catch {
            notes.append("cannot access this node's tokens of setup --add-node: \(error)")
        }
        guard let cluster, hasHeadOfficeRoles else { return (replies, notes) }
        for peer in cluster.gossip.members where peer.roles.contains(.headOffice) {
            if replies.last?.revocation != nil { break }
            do { replies.append(try await reply(of: peer, revoking: id, over: cluster.network)) } catch {
                let name = peer.name ?? "\(peer.node)"
                notes.append(
                    "tokens that setup --add-node has created on \(name) cannot be listed or revoked here: \(error)"
                )
            }
        }
        return (replies, notes)
    }

    private func ownReply(revoking id: String?) async throws -> Reply {
        try await StateFile.onThread {
            let revocation = try id.flatMap { id in
                try NodeInvitations.change(in: data) { $0.revoke(id: id) }
            }
            return Reply(
                tokens: try NodeInvitations.read(in: data).pending(now: time(nil)), revocation: revocation)
        }
    }

    private func reply(of peer: MemberView, revoking id: String?, over network: PeerNetwork) async throws
        -> Reply
    {
        let unreachable = CommandFailure(.unavailable, "that node is unreachable; run the command there")
        guard peer.isUp else { throw unreachable }
        // Without the nonce, the tunnel could answer with the response to an earlier, identical request.
        var target = "\(Self.path)?nonce=\(UInt64.random(in: 0...UInt64.max))"
        if let id { target += "&revoke=\(PercentEncoding.encodeQuery(id))" }
        let request = TunneledRequest(target, offset: 0)
        guard let response = try? await network.tunnel(request, at: peer.node, until: .now + Self.timeout)
        else { throw unreachable }
        guard response.status == 200 else {
            throw CommandFailure(
                .unavailable,
                response.status < 500
                    ? "that node runs an earlier release; upgrade it"
                    : "that node has failed; run the command there")
        }
        return try JSONLimits().decode(Reply.self, from: response.body)
    }
}
