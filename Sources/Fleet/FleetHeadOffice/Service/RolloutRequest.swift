import FleetModel
import HTTPFront
import OperatorAPI
import Support

/// A request to change a rollout, with the argument that the change needs.
package struct RolloutRequest<Argument: Sendable>: Sendable {
    package let name: String
    package let argument: Argument
    /// The revision that must be the newest; 0 if the rollout must not exist.
    package let expectedRevision: Int?
    /// For a draft: see `ChangeContext.isStrict`.
    let isStrict: Bool

    package init(
        _ name: String, _ argument: Argument, ifRevision expectedRevision: Int? = nil, isStrict: Bool = false
    ) {
        self.isStrict = isStrict
        self.name = name
        self.argument = argument
        self.expectedRevision = expectedRevision
    }

    fileprivate func outgoing(query: [(String, String?)] = [], body: [UInt8]? = nil) -> OutgoingRequest {
        OutgoingRequest(
            name: name, query: query + [("if-revision", expectedRevision?.description)], body: body)
    }
}

extension IncomingRequest {
    fileprivate func expectedRevision() throws -> Int? {
        guard let text = query.values("if-revision").first else { return nil }
        guard let number = Int(text), number >= 0 else {
            throw CommandFailure(.usage, "if-revision must be a revision's number or 0")
        }
        return number
    }

    fileprivate func isStrict() throws -> Bool {
        guard let isStrict = Bool(query.values("strict").first ?? "false") else {
            throw CommandFailure(.usage, "strict must be true or false")
        }
        return isStrict
    }
}

extension RequestFormat where Input == RolloutRequest<RolloutDraft> {
    static var draft: Self {
        Self(
            uploadLimit: SignedRollout.byteLimit,
            encode: {
                $0.outgoing(
                    query: [("strict", $0.isStrict ? "true" : nil)],
                    body: try JSONStyle.snakeCase.encode($0.argument))
            },
            decode: { request in
                let expected = try request.expectedRevision()
                let isStrict = try request.isStrict()
                let draft = try RolloutDraft(parsing: await request.body())
                return Input(request.name, draft, ifRevision: expected, isStrict: isStrict)
            })
    }
}

extension RequestFormat where Input == RolloutRequest<Void> {
    static var rollout: Self {
        Self(
            encode: { $0.outgoing() },
            decode: { request in Input(request.name, (), ifRevision: try request.expectedRevision()) })
    }
}

extension RequestFormat where Input == RolloutRequest<Int?> {
    /// The argument is the number of a revision. Any other text becomes 0, which no revision has.
    static var revision: Self {
        Self(
            encode: { $0.outgoing(query: [("revision", $0.argument?.description)]) },
            decode: { request in
                let number = request.query.values("revision").first.map { Int($0) ?? 0 }
                return Input(request.name, number, ifRevision: try request.expectedRevision())
            })
    }
}
