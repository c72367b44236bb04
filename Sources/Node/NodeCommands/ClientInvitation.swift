import NodeConfig
import NodeRuntime
import Support

/// The work of `edgenode cluster invite --client`.
struct ClientInvitation {
    private struct Output: Encodable {
        let token: String
        let id: String
        let expires: String
        let addresses: [String]
        let command: String
    }

    let options: ConfigurationOptions
    let valid: String
    let address: String?
    let json: Bool

    func run() async throws {
        let configuration = try options.loadForRunningNode()
        if let site = configuration.siteProfile?.site.name {
            throw CommandFailure(
                .configuration,
                "this node is enrolled in a site; run at the head office: sudo edgenode site token \(site) --client"
            )
        }
        let request = AdminProtocol.ClientInviteRequest(
            validSeconds: Int64(try ClusterCommandContext.tokenLifetime(valid).rounded(.up)),
            addresses: address.map { [$0] } ?? [])
        let invitation = try await configuration.runningNode().call(AdminProtocol.inviteClient, request)
        let expires = isoTime(invitation.expires)
        guard !json else {
            return try Terminal.show(
                snakeCaseJSON: Output(
                    token: invitation.token, id: invitation.id, expires: expires,
                    addresses: invitation.addresses,
                    command: "echo \(invitation.token) | sudo edgenode join -"))
        }
        Terminal.show(invitation.token)
        Terminal.printError(
            "until \(expires), pass this token to `sudo edgenode join -` on each machine that should be a client node"
        )
        Terminal.printError(
            "to revoke this token and its client nodes: edgenode cluster revoke \(invitation.id)")
    }
}
