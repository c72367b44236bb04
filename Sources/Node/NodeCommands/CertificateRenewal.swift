import Gossip
import NodeCluster
import NodeRuntime
import Support

/// Issues certificates with different roles for members, and distributes them through the running node.
struct CertificateRenewal {
    enum Outcome {
        /// The running node has not received the member's certificate.
        case unknown
        case unchanged(Roles)
        case changed(Roles)
        /// The member may have been revoked.
        case rejected
    }

    let report: ClusterSummary
    private let location: ClusterCommandContext
    private let running: NodeClient

    init(_ location: ClusterCommandContext) async throws {
        self.location = location
        report = try await PeersCommand.report(of: location.configuration)
        running = try location.configuration.runningNode()
    }

    func change(_ node: NodeID, _ change: (Roles) -> Roles) async throws -> Outcome {
        guard let known = try await running.certificate(of: node) else { return .unknown }
        let next = change(known.roles)
        guard next != known.roles else { return .unchanged(next) }
        guard try await running.apply(location.admission.renew(known, roles: next)) else { return .rejected }
        if node == location.admission.key.id {
            // Invitations follow the saved certificate, which the node writes in the background.
            let isSaved = try await PeriodicTask.poll(every: .milliseconds(50), within: .seconds(10)) {
                try ClusterMembership.read(location.folder.membership).certificate.roles == next
            }
            if !isSaved {
                Terminal.printError("warning: the node has not saved its new certificate; see its log")
            }
        }
        return .changed(next)
    }

    /// Warns of each member that cannot be changed.
    /// - Parameter nodes: the members' keys.
    /// - Returns: the names of the members that have changed.
    func change(_ nodes: [String], _ change: (Roles) -> Roles) async throws -> [String] {
        let names = Dictionary(report.members.map { ($0.node, $0.name ?? $0.node) }) { first, _ in first }
        var changed: [String] = []
        for node in nodes {
            let name = names[node] ?? node
            switch try await self.change(try NodeID(parsing: node), change) {
            case .changed: changed.append(name)
            case .unchanged: break
            case .unknown, .rejected:
                Terminal.printError(
                    "warning: skipped \(name), which may have been revoked; see `edgenode peers`")
            }
        }
        return changed.sorted()
    }
}
