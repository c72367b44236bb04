import FleetModel
import FleetPlan
import Gossip
import HTTPFront
import Support

/// Answers the other nodes of the site: with this node's state, with an earlier revision, and with the head office's
/// reply to their reports (Sources/Fleet/wire-formats.md, "Nodes of a site").
package struct NeighborResponder: Responder {
    package static let path = Uplink.neighborPath

    let exchange: NeighborExchange
    let relay: NeighborRelay
    let library: RolloutLibrary
    let environment: Watched<FleetEnvironment>

    package func respond(to request: Request) -> Answer {
        let fields = QueryFields(request.query)
        return .later {
            do {
                if let sender = fields.values("from").first { return try state(for: sender, fields) }
                if let name = fields.values("rollout").first {
                    return try await revision(of: name, fields, request)
                }
                return try await passOn(fields)
            } catch let error as WireError {
                return .text(Status(422), "invalid request: \(error)")
            } catch {
                return .text(.serviceUnavailable, "\(error)")
            }
        }
    }

    private func state(for sender: String, _ fields: QueryFields) throws -> Response {
        let node = try Self.key(sender)
        let (site, digest) = (fields.values("site").first ?? "", fields.values("digest").first ?? "")
        do {
            return Self.binary(try JSONCoding.encode(exchange.answer(to: node, ofSite: site, digest: digest)))
        } catch NeighborExchange.Refusal.otherSite {
            return .text(Status(409), "this node belongs to another site")
        }
    }

    /// A list names its content, so the caller must be allowed to pull all of it.
    private func revision(of name: String, _ fields: QueryFields, _ request: Request) async throws -> Response
    {
        guard let id = fields.values("id").first.flatMap({ UInt64($0) }),
            let signed = await library.list(of: name, withRevision: id)
        else { return .text(.notFound, "this node has no signed list of that revision") }
        let current = environment.value
        let denied = try await signed.rollout.namedContent.denied(
            to: request, by: current.access, current.prefetcher)
        guard denied == nil else {
            return .text(
                .forbidden, "this node may not pull all of the content; grant it the cluster role private")
        }
        return Self.binary(signed.bytes)
    }

    /// Passes on a report, or a part of its list of client nodes.
    private func passOn(_ fields: QueryFields) async throws -> Response {
        let sender: NodeID
        if let member = fields.values("member").first {
            sender = try Self.key(member)
        } else {
            sender = try SignedReport(parsing: Base64URL.decode(fields.values("report").first ?? "") ?? [])
                .node
        }
        guard exchange.snapshot.value.peers[sender]?.state != nil else {
            return .text(.serviceUnavailable, "this node passes on only the reports of its own site")
        }
        guard let uplink = relay.workingUplinks.first(where: { $0 != .member(sender) }) else {
            return .text(.serviceUnavailable, "this node does not reach the head office either")
        }
        let query = ["report", "member", "sequence", "clients"].compactMap { name -> String? in
            guard let value = fields.values(name).first, value.utf8.allSatisfy(Self.isBase64URL) else {
                return nil
            }
            return "\(name)=\(value)"
        }
        do {
            return Self.binary(
                try await uplink.get(query.joined(separator: "&"), limit: 64 << 10, environment.value))
        } catch let refusal as Uplink.Refusal where refusal.kind == .forbidden || refusal.kind == .invalid {
            return .text(refusal.kind == .forbidden ? .forbidden : Status(422), refusal.description)
        }
    }

    private static func isBase64URL(_ byte: UInt8) -> Bool {
        ASCII.isAlphanumeric(byte) || "-_".utf8.contains(byte)
    }

    private static func key(_ text: String) throws(WireError) -> NodeID {
        guard let node = Base64URL.decode(text).flatMap(NodeID.init(bytes:)) else {
            throw .malformed("the node's key is invalid")
        }
        return node
    }

    private static func binary(_ bytes: [UInt8]) -> Response {
        Response(status: .ok, headers: ["Cache-Control": "no-store"], body: .array(bytes))
    }
}
