import ArgumentParser
import Gossip
import NodeCluster
import Support

struct ClusterGrantCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "grant",
        abstract: "Grant a cluster role to a member.",
        discussion: """
            A member with the private role receives private content from its peers. A member with the \
            resolver role is trusted on its own to resolve tags and lists while the upstream is \
            unreachable. A member with the rollout role signs rollouts and receives the reports of the \
            others. A member with the issuer role issues their TLS certificates and login tokens.

            Requires the root key and a running node. The change reaches all members; a member that is down \
            receives it when it returns. The member's certificate is also renewed.

            EXAMPLES
              edgenode cluster grant edge2 resolver
              edgenode cluster grant Mf3kq0sVb2Xa private resolver
            """)

    @Argument(
        help: ArgumentHelp(
            "The node's name, public key or key prefix, as shown by `edgenode peers`.",
            valueName: "node"))
    var node: String
    @Argument(
        help: ArgumentHelp(
            "One or more cluster roles: private, resolver, rollout, issuer.", valueName: "role"))
    package
        var roles: [String]
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        try await RoleChange(node, roles, options).perform { $0.union($1) }.forEach(Terminal.show)
    }
}

struct ClusterWithdrawCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "withdraw",
        abstract: "Withdraw a cluster role from a member.",
        discussion: """
            The node remains a member. If its machine may be compromised, use `edgenode cluster revoke` \
            instead.

            EXAMPLE
              edgenode cluster withdraw edge2 resolver
            """)

    @Argument(
        help: ArgumentHelp(
            "The node's name, public key or key prefix, as shown by `edgenode peers`.",
            valueName: "node"))
    var node: String
    @Argument(
        help: ArgumentHelp(
            "One or more cluster roles: private, resolver, rollout, issuer.", valueName: "role"))
    package
        var roles: [String]
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        try await RoleChange(node, roles, options).perform { $0.subtracting($1) }.forEach(Terminal.show)
    }
}

/// Changes the named roles of one member.
package struct RoleChange {
    package let node: String
    package let roles: Roles
    package let options: ConfigurationOptions

    package init(_ node: String, _ names: [String], _ options: ConfigurationOptions) throws(CommandFailure) {
        guard let roles = Roles(names: names) else {
            throw CommandFailure(
                .usage, "the role must be one of: \(Roles.knownNames.joined(separator: ", "))")
        }
        (self.node, self.roles, self.options) = (node, roles, options)
    }

    /// - Returns: the lines to show.
    package func perform(_ change: (_ before: Roles, _ named: Roles) -> Roles) async throws -> [String] {
        let location = try ClusterCommandContext(options)
        guard location.configuration.mode.cluster.list == nil else {
            throw CommandFailure(
                .usage,
                "this cluster's members are listed in the configuration: change `roles` there on every member, then restart them"
            )
        }
        let renewal = try await CertificateRenewal(location)
        let found = try RevocationSubject.member(node, of: renewal.report)
        switch try await renewal.change(found, { change($0, roles) }) {
        case .unknown:
            throw CommandFailure(
                .unavailable,
                "cannot change the roles of \(node): the running node has not received that member's certificate; check `edgenode peers`"
            )
        case .rejected:
            throw CommandFailure(
                .unavailable,
                "the running node rejected the change: \(node) may have been revoked; see `edgenode peers`"
            )
        case .unchanged(let roles): return ["nothing to change: the roles of \(node) are already: \(roles)"]
        case .changed(let roles):
            return [
                "the roles of \(node) are now: \(roles)",
                "the running node is distributing the change to all members",
            ]
        }
    }
}
