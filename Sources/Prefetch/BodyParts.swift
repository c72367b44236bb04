import HTTPFront
import NIOCore
import Synchronization

/// Any response body as a stream of parts.
final class BodyParts: BodyProducer {
    private let rest: Mutex<Response.Body>

    init(_ body: Response.Body) { rest = Mutex(body) }

    func next() async throws -> BodyPart? {
        let body = rest.withLock { $0 }
        if case .stream(_, let producer) = body, let part = try await producer.next() { return part }
        rest.withLock { $0 = .none }
        switch body {
        case .none, .stream: return nil
        case .bytes(let buffer): return .bytes(buffer)
        case .array(let bytes): return .bytes(ByteBuffer(bytes: bytes))
        case .file(let slice): return .file(slice)
        }
    }

    func cancelled() {
        let body = rest.withLock { rest in
            defer { rest = .none }
            return rest
        }
        if case .stream(_, let producer) = body { producer.cancelled() }
    }
}
