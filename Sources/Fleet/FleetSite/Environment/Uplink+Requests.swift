import FleetModel
import FleetPlan
import FleetRelay
import Gossip
import PeerExchange
import Support
import Upstream

/// Finds a node's uplinks, and sends requests to them.
extension Uplink {
    /// A response other than 200.
    package struct Refusal: Error, CustomStringConvertible {
        package enum Kind: Sendable {
            /// A node of an earlier release takes the path for a module's, or an ingress has no backend.
            case unsupported
            case unauthorized, forbidden, invalid
            /// The node or a proxy has failed.
            case unavailable

            init(status: Int) {
                self =
                    switch status {
                    case 400, 404, 410: .unsupported
                    case 401: .unauthorized
                    case 403: .forbidden
                    case ..<500: .invalid
                    default: .unavailable
                    }
            }
        }

        package let kind: Kind
        package let description: String

        init(status: Int, body: [UInt8]) {
            let line = String(decoding: body.prefix(400), as: UTF8.self).split(separator: "\n").first ?? ""
            description = "\(status): \(line)"
            kind = Kind(status: status)
        }
    }

    package static let path = "/api/v1/fleet/sync"
    /// Where the nodes of a site ask each other.
    static let neighborPath = "/api/v1/fleet/neighbor"
    private static let memberLimit = 3

    /// The parents with a URL, and the members that are up and may sign rollouts or are parents. Behind a regional parent,
    /// the first sealed route takes the place of the parents.
    package static func all(in environment: FleetEnvironment) -> [Uplink] {
        guard environment.settings.reports else { return [] }
        let ordered = environment.members.filter {
            $0.isUp && ($0.roles.contains(.rollout) || environment.usesClusterParents && $0.isParent)
        }.sorted {
            ($0.roles.contains(.rollout) ? 0 : 1, "\($0.node)") < (
                $1.roles.contains(.rollout) ? 0 : 1, "\($1.node)"
            )
        }
        var uplinks = environment.sealedRoutes.prefix(1).map(Uplink.sealed)
        if uplinks.isEmpty || environment.hasOwnSigners { uplinks += environment.parents.map(Uplink.parent) }
        return uplinks + ordered.prefix(memberLimit).map { .member($0.node) }
    }

    static func fallbacks(in environment: FleetEnvironment) -> [Uplink] {
        environment.settings.reports ? environment.sealedRoutes.dropFirst().map(Uplink.sealed) : []
    }

    /// Sends a request whose URL is below that of `upstream`, and returns the body of a successful response.
    /// - Throws: `UpstreamFailure`, or `SealedLink.NotRelayed`.
    func send(_ request: UpstreamRequest, _ environment: FleetEnvironment) async throws -> any UpstreamBody {
        guard case .sealed(let relay) = self else { return try await environment.transport.get(request).body }
        // A reload has removed the regional parent, and this uplink is about to be closed.
        guard let link = environment.sealedLink else { throw UpstreamFailure.cancelled }
        return try await link.send(request, through: relay, over: environment.transport)
    }

    /// Whether the error says nothing about what was requested.
    static func isLinkFailure(_ error: any Error) -> Bool {
        guard let refusal = error as? Uplink.Refusal else {
            return error is UpstreamFailure || error is PeerFailure || error is CancellationError
        }
        return refusal.kind == .unavailable || refusal.kind == .unsupported
    }

    static func url(of parent: Upstream, path: String, query: String) -> UpstreamURL {
        let location = parent.base.appending(path)
        return UpstreamURL(origin: location.origin, path: location.path, query: query)
    }

    /// Sends a report, and the parts of its list of client nodes that the uplink lacks.
    /// - Parameters:
    ///   - clients: the list that the report names, and the one that the uplink has last accepted.
    ///   - neighbors: the processes that this node polls for, or nil if the report is another node's.
    func send(
        _ signed: SignedReport, clients: (current: ClientNodeList?, accepted: ClientNodeList?),
        pollingFor neighbors: [UInt32]?, _ environment: FleetEnvironment
    ) async throws -> SyncReply {
        var query = "report=\(Base64URL.encode(signed.bytes))"
        let room = SignedReport.byteLimit - signed.bytes.count
        if let changes = clients.current?.changes(since: clients.accepted, room: room), !changes.isEmpty {
            query += "&clients=\(Base64URL.encode(changes))"
        }
        if let neighbors, upstream != nil {
            query += "&watch=1" + (neighbors.isEmpty ? "" : "&for=\(PollRequest.text(of: neighbors))")
        }
        let reply = try SyncReply(parsing: try await get(query, limit: 64 << 10, environment))
        // The sequence number keeps the tunnel from answering with the response to an earlier request.
        let sender = "member=\(Base64URL.encode(signed.node.bytes))&sequence=\(signed.report.sequence)"
        for message in clients.current?.messages(for: reply.missingClientPages) ?? [] {
            do {
                _ = try await get("\(sender)&clients=\(Base64URL.encode(message))", limit: 4096, environment)
            } catch let refusal as Refusal where refusal.kind == .invalid {
                // A load balancer has chosen a node of an earlier release. The next reply asks again.
                break
            }
        }
        return reply
    }

    func send(_ signed: SignedClientReport, _ environment: FleetEnvironment) async throws -> SyncReply {
        let query = "report=\(Base64URL.encode(signed.bytes))"
        return try SyncReply(parsing: try await get(query, limit: 64 << 10, environment))
    }

    /// Returns a signed list to a head office that has lost it. The tunnel to a member cannot carry a request body.
    func upload(_ list: SignedRollout, _ environment: FleetEnvironment) async throws {
        guard let parent = upstream else { return }
        var request = UpstreamRequest(parent.base.appending(Self.path), limit: 4096)
        request.method = .change(
            UpstreamWriteRequest(.post, contentType: "application/octet-stream", body: .bytes(list.bytes)))
        _ = try await send(request, environment).whole()
    }

    package func get(
        _ query: String, at path: String = Uplink.path, limit: Int, _ environment: FleetEnvironment
    )
        async throws -> [UInt8]
    {
        switch self {
        case .parent(let parent), .sealed(let parent):
            var request = UpstreamRequest(Self.url(of: parent, path: path, query: query), limit: Int64(limit))
            request.timeout = .seconds(20)
            do {
                return try await send(request, environment).whole()
            } catch UpstreamFailure.refused(let refusal) {
                throw Refusal(status: refusal.status, body: refusal.body)
            } catch let failure as SealedLink.NotRelayed {
                throw Refusal(status: 404, body: Array(failure.description.utf8))
            }
        case .neighbor(let node):
            return try await Uplink.member(node).get(query, at: Self.neighborPath, limit: limit, environment)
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
