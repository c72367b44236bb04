import FleetPack
import Gossip
import HTTPFront
import PeerExchange
import Support

/// Tells a neighbor whether this node is fetching a pack, or has its content (Sources/Fleet/pack-format.md).
package struct ClaimResponder: Responder {
    package static let path = "/api/v1/fleet/claim"

    private let records: SiteRecords

    init(_ records: SiteRecords) { self.records = records }

    package func respond(to request: Request) -> Answer {
        let fields = QueryFields(request.query)
        guard let rollout = fields.values("rollout").first,
            let listID = fields.values("list").first.flatMap({ UInt64($0) }),
            let kind = fields.values("kind").first.flatMap(PackClaims.Kind.init)
        else { return .now(.text(.badRequest, "the query needs rollout, list and kind")) }
        return .later {
            let isActive = records.records.value[rollout].map { PackList($0.active.content).id } == listID
            let subject = PackClaims.Subject(rollout: rollout, listID: listID, kind: kind)
            let state = isActive ? .done : records.claims.state(of: subject)
            return Response(
                status: .ok, headers: ["Cache-Control": "no-store"], body: .array([state.rawValue]))
        }
    }

    /// Returns nil if the neighbor does not answer, or is of a release without packs.
    static func state(of subject: PackClaims.Subject, at node: NodeID, _ environment: FleetEnvironment) async
        -> PackClaims.State?
    {
        let request = TunneledRequest(
            "\(path)?rollout=\(subject.rollout)&list=\(subject.listID)&kind=\(subject.kind.rawValue)")
        guard let network = environment.node.cluster?.network,
            let reply = try? await network.tunnel(request, at: node, until: .now + .seconds(3)),
            reply.status == 200
        else { return nil }
        return reply.body.first.flatMap(PackClaims.State.init)
    }
}
