import ArgumentParser
import Gossip
import NodeRuntime
import Support

struct ClusterRotateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate", abstract: "Replace the cluster's root key and secret.",
        discussion: """
            Requires the root key and a running node. No node restarts, and members that are offline catch up when \
            they return. All members keep their membership, so first revoke those that you no longer trust. Earlier \
            join tokens and copies of the root key stop working.
            """)

    @Flag(help: "Proceed even if members that are up do not respond, or run a release without key rotation.")
    var force = false
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let running = try options.loadForRunningNode().runningNode()
        let lines = try await running.call(AdminProtocol.rotateKeys, .init(force: force))
        guard !lines.isEmpty else { throw CommandFailure(.usage, "the running node is not in a cluster") }
        lines.forEach(Terminal.show)
        // A member that has missed a change of its roles accepts it only from the current root.
        let admission = try ClusterCommandContext(options).admission
        let report = try await PeersCommand.report(options)
        for peer in report.peers where peer.state != "alive" {
            guard let known = try await running.certificate(of: try NodeID(parsing: peer.node)),
                known.isRenewal
            else { continue }
            _ = try await running.apply(admission.renew(known, roles: known.roles))
        }
    }
}
