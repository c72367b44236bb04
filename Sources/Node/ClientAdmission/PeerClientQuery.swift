import Gossip
import HTTPFront
import NodeTrust
import PeerExchange
import Support

/// The questions that members ask each other about client nodes (Sources/Fleet/wire-formats.md, "Client nodes").
/// A member of release 0.5.0 or earlier answers none of them.
package enum PeerClientQuery {
    package static let path = "/api/v1/clients/member"
    private static let matchLimit = 16
    private static let replyLimit: Int64 = 128 << 10

    package struct Reply: Codable, Sendable, Equatable {
        /// The member's client listener as `host:port`. Nil while it cannot serve client nodes.
        package var address: String?
        /// The client nodes that match the query's `find`.
        package var clientNodes: [ClientProfile.Member]?
        /// Set if the query has a `voucher`, unless the member runs release 0.6.0.
        var canVouch: Bool?
        /// The member's voucher for the caller, and its ledger. Both are nil unless it trusts the caller, and the ledger is only for its own zone.
        var voucher: WireText<Voucher>?
        var ledger: MemberLedger?
    }

    /// Returns the client nodes whose name is `text`, or whose key begins with it.
    static func matches(of text: String, in all: [ClientProfile.Member]) -> [ClientProfile.Member] {
        let start = text.hasPrefix(NodeID.prefix) ? text : NodeID.prefix + text
        let found = all.filter { $0.name == text || $0.key.hasPrefix(start) }
        return Array(found.sorted { $0.key < $1.key }.prefix(matchLimit))
    }

    /// Returns nil if the member does not answer, and an empty reply if it does not understand the question.
    /// - Parameter voucher: this node's voucher for the member, which then sends one in return.
    static func ask(
        _ member: NodeID, find text: String? = nil, voucher: Voucher? = nil, over network: PeerNetwork
    ) async -> Reply? {
        let query =
            text.map { "?find=" + PercentEncoding.encodeQuery($0) }
            ?? voucher.map { "?voucher=" + WireText($0).text }
        let request = TunneledRequest(path + (query ?? ""), count: replyLimit)
        guard let response = try? await network.tunnel(request, at: member, until: .now + .seconds(2)) else {
            return nil
        }
        guard response.status == 200, var reply = try? JSONLimits().decode(Reply.self, from: response.body)
        else { return Reply() }
        if let address = reply.address, !SiteRecord.Node.isAddress(address) { reply.address = nil }
        return reply
    }
}

/// Returns the keys and names of the client nodes that have reported to this node.
package typealias ReportedClientNodes = @Sendable () -> [ClientProfile.Member]

/// Answers a peer's `PeerClientQuery`.
package struct PeerClientQueryResponder: Responder {
    private let authority: ClientNodeAuthority
    private let reported: ReportedClientNodes

    package init(_ authority: ClientNodeAuthority, reported: @escaping ReportedClientNodes) {
        self.authority = authority
        self.reported = reported
    }

    package func respond(to request: Request) -> Answer {
        .later {
            var reply = PeerClientQuery.Reply(address: authority.ownAddress)
            let fields = QueryFields(request.query)
            if let offered = fields.values("voucher").first.flatMap(WireText<Voucher>.init(parsing:)) {
                await authority.exchange(offered.value, in: &reply)
            }
            if let text = fields.values("find").first {
                reply.clientNodes = PeerClientQuery.matches(of: text, in: reported())
            }
            do { return .json(try JSONCoding.encode(reply)) } catch {
                return .text(.serviceUnavailable, "\(error)")
            }
        }
    }
}
