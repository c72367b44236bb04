import FoundationEssentials
import HTTPFront
import NIOCore
import OperatorAPI
import StatusReport
import Support

extension OperatorRoute {
    /// Declares a call of the admin API, which only `AdminResponder` serves.
    /// - Parameter name: the last part of the path.
    package init(
        admin name: String, request: RequestFormat<Input>, response: ResponseFormat<Output>,
        audit: AuditRule<Input, Output>
    ) {
        // Verifying a large store takes hours; the node's end of the connection bounds the wait.
        self.init(
            .post, AdminProtocol.prefix + name, summary: name, access: .role(.admin, "for the admin API"),
            webPages: .unchecked, request: request, response: response, failures: .adminEvent,
            timeout: .seconds(7 * 24 * 3600), audit: audit)
    }
}

extension RequestFormat where Input: Codable {
    /// A JSON body with the keys of the Swift type. An empty body is an object without fields.
    package static var arguments: Self {
        Self(
            encode: {
                OutgoingRequest(
                    headers: [("Content-Type", "application/json")], body: try JSONStyle.plain.encode($0))
            },
            decode: { request in
                let body = try await request.body()
                do {
                    return try JSONStyle.plain.decode(
                        Input.self, from: body.isEmpty ? Array("{}".utf8) : body)
                } catch {
                    throw CommandFailure(
                        .usage, "Invalid request body for this admin API call; use the edgenode command.")
                }
            })
    }
}

extension ResponseFormat where Output: Codable {
    /// One line that is the output.
    package static var line: Self {
        Self(
            encode: { .lines(.array(try AdminProtocol.encode($0))) },
            decode: { try JSONStyle.plain.decode(Output.self, from: await $0.resultLine()) })
    }

    /// One line with the output in a field.
    package static func field(_ name: String) -> Self {
        Self(
            encode: { .lines(.array(try AdminProtocol.encode([name: $0]))) },
            decode: { try await $0.requiredField(name) })
    }

    /// Like `field`, but the line has no field if the output is nil.
    package static func optionalField<Value: Codable>(_ name: String) -> Self where Output == Value? {
        Self(
            encode: { .lines(.array(try AdminProtocol.encode($0.map { [name: $0] } ?? [:]))) },
            decode: { try await $0.field(name) })
    }

    /// Like `field`, after the progress lines of a long operation. It is cancelled if the caller disconnects.
    package static func progressAndField(_ name: String) -> Self {
        Self(
            streaming: { work in
                .lines(
                    .stream(length: nil, AdminOperation { try AdminProtocol.encode([name: await work($0)]) }))
            }, decode: { try await $0.requiredField(name) })
    }
}

extension ResponseFormat where Output == AdminProtocol.File {
    package static var file: Self {
        Self(encode: { .file($0.body, byteCount: $0.byteCount) }, decode: { ($0.contentLength, $0.body) })
    }
}

extension FailureFormat {
    /// Status 500, with an `AdminEvent`.
    static let adminEvent = FailureFormat(
        encode: { .adminFailure($0) },
        decode: { status, body, _ in
            (try? JSONStyle.plain.decode(AdminEvent.self, from: body))?.failure ?? unexpected(status, body)
        })
}

extension Response {
    fileprivate static func lines(_ body: Body, _ status: Status = .ok) -> Response {
        Response(status: status, headers: ["Content-Type": "application/jsonl"], body: body)
    }

    static func adminFailure(_ error: any Error) -> Response {
        lines(.array((try? AdminProtocol.encode(AdminEvent(error))) ?? []), .internalServerError)
    }

    package static func file(_ body: any BodyProducer, byteCount: Int64? = nil) -> Response {
        Response(
            status: .ok, headers: ["Content-Type": "application/octet-stream"],
            body: .stream(length: byteCount, body))
    }
}

extension IncomingResponse {
    private static let unfinished = CommandFailure(
        .unavailable, "the node stopped before it finished responding; see its log")

    /// Passes on the progress lines, and returns the last line.
    /// - Throws: the failure that a line reports.
    fileprivate func resultLine() async throws -> [UInt8] {
        var rest: [UInt8] = []
        var last: [UInt8]?
        while case .bytes(let part)? = try await body.next() {
            rest += part.readableBytesView
            while let end = rest.firstIndex(of: UInt8(ascii: "\n")) {
                let line = Array(rest[..<end])
                rest.removeSubrange(...end)
                let event = try JSONStyle.plain.decode(AdminEvent.self, from: line)
                if let failure = event.failure { throw failure }
                if event.progress == nil { last = line } else { progress(line) }
            }
        }
        guard let last else { throw Self.unfinished }
        return last
    }

    fileprivate func field<Value: Decodable>(_ name: String) async throws -> Value? {
        try JSONDecoder().decode(NamedField<Value>.self, from: Data(await resultLine()), configuration: name)
            .value
    }

    fileprivate func requiredField<Value: Decodable>(_ name: String) async throws -> Value {
        guard let value: Value = try await field(name) else { throw Self.unfinished }
        return value
    }
}

/// One field of a JSON object.
private struct NamedField<Value: Decodable>: DecodableWithConfiguration {
    let value: Value?

    init(from decoder: any Decoder, configuration name: String) throws {
        value = try decoder.container(keyedBy: JSONCoding.Key.self).decodeIfPresent(
            Value.self, forKey: JSONCoding.Key(stringValue: name))
    }
}
