import Glibc
import GoModule
import Gossip
import NodeCluster
import NodeConfig
import NodeEnvironment
import OCI
import Routing
import StatusReport
import Support

/// Whether a node can exchange replicas with peers.
package enum ReplicaMembership: Sendable {
    case standalone
    case withoutPrivateRole
    case replicating
    /// The node has yet to join, or its cluster files cannot be read.
    case unknown

    package init(_ roles: Roles) { self = roles.contains(.private) ? .replicating : .withoutPrivateRole }
}

extension NodeConfiguration {
    /// The membership according to the files in the data directory.
    package var storedMembership: ReplicaMembership {
        let folder = DataDirectory(node.dataDirectory)
        if let list = mode.cluster.list {
            let key = try? IdentityFiles(folder).loadKey()
            return list.members.first { $0.key == key?.id }.map { ReplicaMembership($0.roles) } ?? .unknown
        }
        let path = ClusterDirectory(folder).membership
        if Glibc.access(path, F_OK) != 0, errno == ENOENT, mode.cluster.tokenFile == nil {
            return .standalone
        }
        return (try? ClusterMembership.read(path)).map { ReplicaMembership($0.certificate.roles) } ?? .unknown
    }

    /// Returns the hosting settings that are valid but do not have the effect that they ask for.
    package func hostingWarnings(as membership: ReplicaMembership) -> [HostedStatus.Notice] {
        let tables =
            registry.hosted.map {
                (
                    name: "[[registry.hosted]] \"\($0.host)\"", replicas: $0.replicas,
                    requires: $0.requiresReplicas
                )
            }
            + go.hosted.map {
                (
                    name: "[[go.hosted]] \"\($0.modules.patterns.first?.text ?? "")\"", replicas: $0.replicas,
                    requires: $0.requiresReplicas
                )
            }
        var warnings: [HostedStatus.Notice] = []
        for table in tables {
            if table.replicas == 1, table.requires {
                warnings.append(
                    .init(
                        "\(table.name): require_replicas has no effect with replicas = 1",
                        remedy: "raise replicas, or remove require_replicas"))
            }
            guard table.replicas > 1, let (cause, remedy) = obstacle(membership) else { continue }
            let effect = table.requires ? "every push is refused" : "pushes are stored only on this node"
            warnings.append(
                .init(
                    "\(table.name) has replicas = \(table.replicas), but \(cause), so \(effect)",
                    remedy: "\(remedy), or set replicas = 1"))
        }
        return warnings + store.maxUnused.compactMap { warning(forAgeLimit: $0.pattern) }
    }

    private func obstacle(_ membership: ReplicaMembership) -> (cause: String, remedy: String)? {
        switch membership {
        case .replicating, .unknown: nil
        case .standalone:
            (
                "this node is not in a cluster",
                mode.isEnrolled
                    ? mode.standaloneRemedy
                    : "form one with `edgenode cluster init --role private` or `edgenode join`"
            )
        case .withoutPrivateRole:
            (
                "this node lacks the cluster role `private`",
                mode.cluster.remedy(granting: "private", to: "NODE")
            )
        }
    }

    /// Returns a warning if every name that a `store.max_unused` pattern can match is hosted.
    private func warning(forAgeLimit pattern: String) -> HostedStatus.Notice? {
        let literal = String(decoding: TextPattern(pattern).beginning, as: UTF8.self)
        let text = "store.max_unused: \"\(pattern)\" has no effect, because it matches only hosted content"
        if registry.hosted.contains(where: { literal.hasPrefix("\(Repository.prefix)\($0.host)/") }) {
            return .init(text, remedy: "use [[registry.hosted.retention]] or expire_untagged instead")
        }
        // A table covers all paths below the ones that it matches, so the complete path elements decide.
        let rest = literal.dropFirst("go/".count)
        guard literal.hasPrefix("go/"), let end = rest.firstIndex(of: "@") ?? rest.lastIndex(of: "/"),
            let path = try? ModulePath(String(rest[..<end])),
            go.hosted.contains(where: { $0.modules.matches(path) })
        else { return nil }
        return .init(
            text, remedy: "remove the pattern, and delete old versions with `edgenode rm --yes NAME`")
    }
}
