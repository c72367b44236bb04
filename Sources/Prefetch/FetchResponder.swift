import Bandwidth
import HTTPFront
import NIOCore

/// Serves `GET /api/v1/fetch/PATH`: the node handles `GET /PATH` for the caller, but sends only the progress of the
/// body, as lines with a number of bytes each. The last line is `end`.
package struct FetchResponder: Responder {
    package static let path = "/api/v1/fetch/"
    package static let contentType = "application/vnd.edgenode.progress"

    private let content: any Responder

    package init(_ content: any Responder) { self.content = content }

    package func respond(to request: Request) -> Answer {
        guard request.method == .get else {
            return .now(.text(.methodNotAllowed, "only GET is allowed", headers: ["Allow": "GET"]))
        }
        var inner = request
        inner.target = String(request.target.dropFirst(Self.path.count - 1))
        // The response to the inner request must not be cached for this one.
        inner.wantsReuse = false
        inner.headers.remove("Range")
        return .later { [inner] in
            await Flow.$isPrefetch.withValue(true) {
                let response = await content.respond(to: inner).response()
                guard response.status == .ok else { return response }
                return Response(
                    status: .ok, headers: ["Content-Type": Self.contentType, "Cache-Control": "no-store"],
                    body: .stream(length: nil, Progress(BodyParts(response.body))))
            }
        }
    }

    private actor Progress: BodyProducer {
        private let body: BodyParts
        private var isAtEnd = false

        init(_ body: BodyParts) { self.body = body }

        func next() async throws -> BodyPart? {
            guard !isAtEnd else { return nil }
            var count: Int64 = 0
            let deadline = ContinuousClock.now + .seconds(1)
            while !isAtEnd, .now < deadline {
                if let part = try await body.next() { count += part.byteCount } else { isAtEnd = true }
            }
            return .bytes(ByteBuffer(string: "\(count)\n" + (isAtEnd ? "end\n" : "")))
        }

        nonisolated func cancelled() { body.cancelled() }
    }
}
