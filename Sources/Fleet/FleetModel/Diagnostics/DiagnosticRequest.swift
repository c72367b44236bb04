import Gossip
import Support

/// An operator's query for one node. A head office node signs it, because the node's neighbors may pass it on.
package struct DiagnosticRequest: Sendable, Equatable {
    private struct Body: Codable {
        var id: String
        var node: String
        var user: String
        var query: DiagnosticQuery
    }

    /// Where nodes upload their answers, and where they pass requests on to their neighbors.
    package static let path = "/api/v1/fleet/diagnostics"
    package static let byteLimit = 1024
    /// The requests in one reply.
    package static let countLimit = 48
    private static let domain = Array("edgenode-diagnostic-request-v1\n".utf8)

    /// Random, in base64url.
    package let id: String
    package let node: NodeID
    /// The operator, for the node's log.
    package let user: String
    package let query: DiagnosticQuery
    package let signer: NodeID
    package let bytes: [UInt8]

    package init(_ query: DiagnosticQuery, id: [UInt8], for node: NodeID, by user: String, key: NodeKey)
        throws
    {
        var body = Body(
            id: Base64URL.encode(id), node: "\(node)",
            user: String(decoding: user.utf8.prefix(64), as: UTF8.self), query: query)
        body.query.node = nil
        let signed = key.id.bytes + (try JSONCoding.encode(body))
        try self.init(parsing: key.sign(Self.domain + signed) + signed)
    }

    /// Verifies the signature. The caller decides whether it trusts the signer.
    package init(parsing bytes: [UInt8]) throws {
        let signed = Array(bytes.dropFirst(NodeKey.signatureByteCount))
        guard bytes.count <= Self.byteLimit,
            let signer = NodeID(bytes: Array(signed.prefix(NodeID.byteCount))),
            signer.isValid(Array(bytes.prefix(NodeKey.signatureByteCount)), of: Self.domain + signed)
        else { throw WireError.malformed("the request's signature is invalid") }
        let body = try JSONLimits().decode(Body.self, from: Array(signed.dropFirst(NodeID.byteCount)))
        guard Base64URL.decode(body.id) != nil else {
            throw WireError.malformed("the request's ID is invalid")
        }
        try body.query.validate()
        id = body.id
        node = try NodeID(parsing: body.node)
        user = body.user
        query = body.query
        self.signer = signer
        self.bytes = bytes
    }

    /// How long a node may take to answer, once it has the request.
    package var timeout: Duration { query.verb == .doctor ? .seconds(120) : .seconds(40) }
}
