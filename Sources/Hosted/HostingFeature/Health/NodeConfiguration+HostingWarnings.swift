import Glibc
import GoModule
import Gossip
import NodeCluster
import NodeConfig
import NodeEnvironment
import OCI
import Problems
import Routing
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
    package func hostingWarnings(as membership: ReplicaMembership) -> [Problem] {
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
        var warnings: [Problem?] = []
        for table in tables {
            if table.replicas > 1 {
                warnings.append(warning(forReplicas: table.replicas, of: table.name, as: membership))
            } else if table.requires {
                warnings.append(Problem(.requireReplicasWithoutEffect, subject: table.name))
            }
        }
        warnings += store.maxUnused.map { warning(forAgeLimit: $0.pattern) }
        return warnings.compactMap { $0?.worded(for: enrolledNode) }
    }

    /// Commands show the warnings without a registry, which would select the remedies for an enrolled node.
    private var enrolledNode: Problem.SiteNode? {
        guard case .enrolled(let enrollment) = mode.site else { return nil }
        return Problem.SiteNode(site: enrollment.profile.site.name, node: enrollment.key)
    }

    private func warning(forReplicas count: Int, of table: String, as membership: ReplicaMembership)
        -> Problem?
    {
        switch membership {
        case .replicating, .unknown: nil
        case .standalone: Problem(.replicasWithoutCluster, subject: table, ["replicas": "\(count)"])
        case .withoutPrivateRole where mode.cluster.list == nil:
            Problem(.replicasWithoutRole, subject: table, ["replicas": "\(count)"])
        case .withoutPrivateRole:
            Problem(.replicasWithoutListedRole, subject: table, ["replicas": "\(count)"])
        }
    }

    /// Returns a warning if every name that a `store.max_unused` pattern can match is hosted.
    private func warning(forAgeLimit pattern: String) -> Problem? {
        let literal = String(decoding: TextPattern(pattern).beginning, as: UTF8.self)
        if registry.hosted.contains(where: { literal.hasPrefix("\(Repository.prefix)\($0.host)/") }) {
            return Problem(.ageLimitOnHostedImages, subject: pattern)
        }
        // A table covers all paths below the ones that it matches, so the complete path elements decide.
        let rest = literal.dropFirst("go/".count)
        guard literal.hasPrefix("go/"), let end = rest.firstIndex(of: "@") ?? rest.lastIndex(of: "/"),
            let path = try? ModulePath(String(rest[..<end])),
            go.hosted.contains(where: { $0.modules.matches(path) })
        else { return nil }
        return Problem(.ageLimitOnHostedModules, subject: pattern)
    }
}
