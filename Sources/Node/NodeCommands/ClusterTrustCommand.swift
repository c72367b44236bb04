import ArgumentParser
import Gossip
import NodeCluster
import NodeRuntime
import Support

struct ClusterTrustCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "trust",
        abstract: "Make the members of each zone trust each other.",
        discussion: """
            During an outage, a node accepts the tags and version lists of a trusted member of its zone without \
            confirmation. The members of a new cluster are trusted. A cluster from release 0.5.0 or earlier needs this \
            command once.

            Without a node, it applies to all known members, including those that are off, and to later tokens. It \
            skips the members whose trust was withheld or withdrawn. Requires the root key and a running node.

            EXAMPLES
              edgenode cluster trust
              edgenode cluster trust edge2 edge3
              edgenode cluster trust --withdraw laptop
            """)

    @Argument(
        help: ArgumentHelp(
            "A node's name, public key or key prefix, as shown by `edgenode peers`.", valueName: "node"))
    var nodes: [String] = []
    @Flag(help: "Withdraw the trust from the named nodes.") var withdraw = false
    @OptionGroup var options: ConfigurationOptions

    func validate() throws {
        if withdraw, nodes.isEmpty { throw ValidationError("--withdraw needs at least one node") }
    }

    func run() async throws {
        let location = try ClusterCommandContext(options)
        guard location.configuration.mode.cluster.list == nil else {
            throw CommandFailure(
                .usage,
                "this cluster's members are listed in the configuration: "
                    + location.configuration.mode.cluster.trustRemedy)
        }
        let renewal = try await CertificateRenewal(location)
        let named = try nodes.map { "\(try RevocationSubject.member($0, of: renewal.report))" }
        let changed = try await renewal.change(named.isEmpty ? renewal.report.members.map(\.node) : named) {
            roles in
            if withdraw { return roles.subtracting(.trustedInZone).union(.untrustedInZone) }
            if named.isEmpty, roles.contains(.untrustedInZone) { return roles }
            return roles.subtracting(.untrustedInZone).union(.trustedInZone)
        }
        if changed.isEmpty {
            Terminal.show("nothing to change")
        } else {
            Terminal.show("\(withdraw ? "no longer trusted" : "now trusted"): \(abridged(changed, to: 20))")
            Terminal.show(
                "the running node is distributing the change; a member that is off gets it when it returns")
        }
        try await describeRest(location, named: named)
    }

    private func describeRest(_ location: ClusterCommandContext, named: [String]) async throws {
        let report = try await PeersCommand.report(of: location.configuration)
        let members =
            [(report.node, report.name, report.roles, report.trust)]
            + report.peers.map { ($0.node, $0.name, $0.roles, $0.trust) }
        for (node, name, roles, trust) in members {
            let name = name ?? node
            if named.isEmpty, trust == ZoneTrust.withheld.rawValue {
                Terminal.show(
                    "skipped \(name), whose trust was withheld; to grant it: edgenode cluster trust \(name)")
            } else if withdraw, named.contains(node), roles.contains("resolver") {
                Terminal.show(
                    "\(name) stays trusted as a resolver; run: edgenode cluster withdraw \(name) resolver")
            }
        }
        guard named.isEmpty || named.contains(report.node) else { return }
        let own = try ClusterMembership.read(location.folder.membership).certificate
        Terminal.show(
            own.roles.contains(.trustedInZone)
                ? "new tokens from this node grant trust; after a node joins with an earlier one, repeat this command"
                : "new tokens from this node grant no trust, because it is not trusted itself")
    }
}
