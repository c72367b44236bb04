import HTTPFront
import NIOCore
import Support

/// Receives one encoded line that reports the progress of a long operation.
package typealias ProgressSink = @Sendable ([UInt8]) -> Void

/// How a route's output is written to a response, and read from one.
package struct ResponseFormat<Output: Sendable>: Sendable {
    /// Runs the handler and writes the audit record.
    package typealias Work = @Sendable (@escaping ProgressSink) async throws -> Output

    /// The statuses of the responses that carry an output. Any other status is a failure.
    package let statuses: Set<Int>
    let respond: @Sendable (@escaping Work) async throws -> Response
    package let decode: @Sendable (IncomingResponse) async throws -> Output

    /// Creates a format whose response starts when the handler has returned.
    package init(
        statuses: Set<Int> = [200], encode: @escaping @Sendable (Output) throws -> Response,
        decode: @escaping @Sendable (IncomingResponse) async throws -> Output
    ) {
        self.statuses = statuses
        respond = { work in try encode(await work { _ in }) }
        self.decode = decode
    }

    /// Creates a format whose response has status 200, and starts while the handler runs.
    package init(
        streaming respond: @escaping @Sendable (@escaping Work) -> Response,
        decode: @escaping @Sendable (IncomingResponse) async throws -> Output
    ) {
        statuses = [200]
        self.respond = respond
        self.decode = decode
    }
}

extension ResponseFormat where Output: Codable {
    package static func json(_ style: JSONStyle = .snakeCase) -> Self {
        Self(
            encode: { .json(try style.encode($0)) },
            decode: { try style.decode(Output.self, from: await $0.bytes()) })
    }
}

/// A node's response, as a command receives it.
package struct IncomingResponse: Sendable {
    package let status: Int
    package let contentType: String
    package let contentLength: Int64?
    package let body: any BodyProducer
    package let progress: ProgressSink

    package init(
        status: Int, contentType: String, contentLength: Int64?, body: any BodyProducer,
        progress: @escaping ProgressSink
    ) {
        self.status = status
        self.contentType = contentType
        self.contentLength = contentLength
        self.body = body
        self.progress = progress
    }

    /// Reads the whole body, and returns its first `limit` bytes.
    package func bytes(limit: Int = 256 << 20) async throws -> [UInt8] {
        var bytes: [UInt8] = []
        while case .bytes(let part)? = try await body.next() {
            bytes += part.readableBytesView.prefix(limit - bytes.count)
        }
        return bytes
    }
}
