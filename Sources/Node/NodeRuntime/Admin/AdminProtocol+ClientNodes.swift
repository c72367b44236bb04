import ClientAdmission
import NodeTrust
import OperatorAPI
import Support

/// The calls with which a cluster that is not enrolled manages its client nodes.
extension AdminProtocol {
    package struct ClientInviteRequest: Codable, Sendable {
        package var validSeconds: Int64
        /// Empty for the addresses that the node knows.
        package var addresses: [String]

        package init(validSeconds: Int64, addresses: [String]) {
            self.validSeconds = validSeconds
            self.addresses = addresses
        }
    }

    package struct ClientInvitation: Codable, Sendable {
        package var token: String
        package var id: String
        /// Seconds since 1970.
        package var expires: Int64
        package var addresses: [String]
    }

    package static let inviteClient = OperatorRoute<ClientInviteRequest, ClientInvitation>(
        admin: "client-token", request: .arguments, response: .line,
        audit: .record(.admin) { _, invitation, user in
            AuditNote("cluster", "invite --client", by: user, details: ["new token \(invitation.id)"])
        })

    /// Finds client nodes by their name or the start of their key.
    package static let findClientNodes = OperatorRoute<PatternRequest, [ClientProfile.Member]>(
        admin: "client-nodes", request: .arguments.validated(by: checkPattern), response: .field("nodes"),
        audit: .changesNothing)
}

extension AdminHandlers {
    package static func clientNodes(_ authority: ClientNodeAuthority, reported: @escaping ReportedClientNodes)
        -> [OperatorHandler]
    {
        [
            AdminProtocol.inviteClient.handler { request, _ in
                guard (1...ClientGrant.lifetimeLimit).contains(request.validSeconds) else {
                    throw CommandFailure(.usage, "a token must be valid for between 1s and 730d")
                }
                let (token, grant) = try await authority.invite(
                    lifetime: request.validSeconds, addresses: request.addresses)
                return .init(
                    token: token.text, id: "\(grant.id)", expires: grant.expires, addresses: token.addresses)
            },
            AdminProtocol.findClientNodes.handler { request, _ in
                await authority.clientNodes(matching: request.pattern, among: reported())
            },
        ]
    }
}
