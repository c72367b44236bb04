import FleetModel
import Gossip
import PeerExchange
import Upstream

/// A node to which this one reports, and from which it gets rollouts.
package enum Uplink: Hashable, Sendable {
    case parent(Upstream)
    case member(NodeID)

    /// A response other than 200.
    package struct Refusal: Error, CustomStringConvertible {
        package enum Kind: Sendable {
            /// A node of an earlier release takes the path for a module's.
            case unsupported
            case forbidden, invalid
            /// The node or a proxy has failed.
            case unavailable
        }

        package let kind: Kind
        package let description: String

        init(status: Int, body: [UInt8]) {
            let line = String(decoding: body.prefix(400), as: UTF8.self).split(separator: "\n").first ?? ""
            description = "\(status): \(line)"
            kind =
                switch status {
                case 400, 404, 410: .unsupported
                case 403: .forbidden
                case ..<500: .invalid
                default: .unavailable
                }
        }
    }

    package static let path = "/api/v1/fleet/sync"
    private static let memberLimit = 3

    /// The parents with a URL, and the members that are up and may sign rollouts or are parents.
    static func all(in environment: FleetEnvironment) -> [Uplink] {
        guard environment.settings.reports else { return [] }
        let ordered = environment.members.filter {
            $0.isUp && ($0.roles.contains(.rollout) || environment.usesClusterParents && $0.isParent)
        }.sorted {
            ($0.roles.contains(.rollout) ? 0 : 1, "\($0.node)") < (
                $1.roles.contains(.rollout) ? 0 : 1, "\($1.node)"
            )
        }
        return environment.parents.map(Uplink.parent) + ordered.prefix(memberLimit).map { .member($0.node) }
    }

    /// Returns a signed list to a head office that has lost it. The tunnel to a member cannot carry a request body.
    func upload(_ list: SignedRollout, _ environment: FleetEnvironment) async throws(UpstreamFailure) {
        guard case .parent(let parent) = self else { return }
        var request = UpstreamRequest(parent.base.appending(Self.path), limit: 4096)
        request.method = .change(
            UpstreamWriteRequest(.post, contentType: "application/octet-stream", body: .bytes(list.bytes)))
        _ = try await environment.transport.get(request).body.whole()
    }

    package func get(
        _ query: String, at path: String = Uplink.path, limit: Int, _ environment: FleetEnvironment
    )
        async throws -> [UInt8]
    {
        switch self {
        case .parent(let parent):
            let location = parent.base.appending(path)
            var request = UpstreamRequest(
                UpstreamURL(origin: location.origin, path: location.path, query: query), limit: Int64(limit))
            request.timeout = .seconds(20)
            do throws(UpstreamFailure) {
                return try await environment.transport.get(request).body.whole()
            } catch {
                guard case .refused(let refusal) = error else { throw error }
                throw Refusal(status: refusal.status, body: refusal.body)
            }
        case .member(let node):
            var bytes: [UInt8] = []
            while let network = environment.node.cluster?.network, bytes.count <= limit {
                let request = TunneledRequest("\(path)?\(query)", offset: Int64(bytes.count))
                let reply = try await network.tunnel(request, at: node, until: .now + .seconds(20))
                guard reply.status == 200 else { throw Refusal(status: Int(reply.status), body: reply.body) }
                bytes += reply.body
                if reply.body.isEmpty || bytes.count >= reply.total ?? 0 { break }
            }
            return bytes
        }
    }
}
