import FoundationEssentials
import HTTPFront
import Support

/// How a route's input is written to a request, and read from one.
package struct RequestFormat<Input: Sendable>: Sendable {
    let uploadLimit: Int?
    package let encode: @Sendable (Input) throws -> OutgoingRequest
    let decode: @Sendable (IncomingRequest) async throws -> Input

    /// - Parameters:
    ///   - uploadLimit: the most bytes of a body that is read only after the caller was admitted. Without it, the
    ///     server reads the body first, up to `limits.request_size`.
    ///   - decode: throws `CommandFailure.usage`, `DecodingError` or `LimitExceeded` for status 400.
    package init(
        uploadLimit: Int? = nil, encode: @escaping @Sendable (Input) throws -> OutgoingRequest,
        decode: @escaping @Sendable (IncomingRequest) async throws -> Input
    ) {
        self.uploadLimit = uploadLimit
        self.encode = encode
        self.decode = decode
    }

    /// Returns the format with a check of the input, which throws `CommandFailure.usage`.
    package func validated(by check: @escaping @Sendable (Input) throws -> Void) -> Self {
        Self(uploadLimit: uploadLimit, encode: encode) { request in
            let input = try await decode(request)
            try check(input)
            return input
        }
    }
}

extension RequestFormat where Input == Void {
    package static var empty: Self { Self(encode: { _ in OutgoingRequest() }, decode: { _ in }) }
}

extension RequestFormat where Input == String {
    /// The first value of a query field, which is empty if the field is absent.
    package static func field(_ name: String) -> Self {
        Self(encode: { OutgoingRequest(query: [(name, $0)]) }, decode: { $0.query.values(name).first ?? "" })
    }
}

extension RequestFormat where Input: Codable {
    /// A JSON body with keys in snake case.
    package static func json(_ limits: JSONLimits = JSONLimits()) -> Self {
        Self(
            encode: { OutgoingRequest(body: try JSONStyle.snakeCase.encode($0)) },
            decode: { try limits.decode(Input.self, from: await $0.body(), keys: .convertFromSnakeCase) })
    }
}

/// The parts of a command's request that carry the input.
package struct OutgoingRequest: Sendable {
    /// The parameter of the path.
    package var name: String
    /// Fields without a value are left out.
    package var query: [(String, String?)]
    package var headers: [(String, String)]
    package var body: [UInt8]?

    package init(
        name: String = "", query: [(String, String?)] = [], headers: [(String, String)] = [],
        body: [UInt8]? = nil
    ) {
        self.name = name
        self.query = query
        self.headers = headers
        self.body = body
    }

    /// Returns the path with the query.
    package func target(at path: RoutePath) -> String {
        let fields = query.compactMap { name, value in
            value.map { "\(name)=\(PercentEncoding.encodeQuery($0))" }
        }
        return path.text(name: name) + (fields.isEmpty ? "" : "?" + fields.joined(separator: "&"))
    }
}

/// The parts of a received request that carry the input.
package struct IncomingRequest: Sendable {
    /// The parameter of the path.
    package let name: String
    let request: Request
    let uploadLimit: Int?

    package var query: QueryFields { QueryFields(request.query) }
    package var headers: Headers { request.headers }

    /// Reads the body. Call it at most once.
    /// - Throws: `CommandFailure.usage` if an upload exceeds the route's limit.
    package func body() async throws -> [UInt8] {
        // The server has already limited a body that is not streamed.
        let limit = request.upload == nil ? Int.max : uploadLimit ?? 0
        guard let bytes = try await request.readBody(upTo: limit) else {
            throw CommandFailure(.usage, "the body exceeds \(limit >> 20) MiB")
        }
        return bytes
    }
}
