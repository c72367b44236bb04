import FleetModel
import HTTPFront
import NIOCore
import Support
import Synchronization

/// The body of a long poll: a byte for each heartbeat, and then the result. Every byte of the response is sent thousands of
/// times a week, so it has no optional header.
final class PollResponse: BodyProducer {
    private let poll: PollSessions.Poll
    /// The number of heartbeats that have been sent, of which the head is the first.
    private let sent = Mutex(1)

    private init(_ poll: PollSessions.Poll) { self.poll = poll }

    /// Returns when the result is known, or when the first heartbeat is due.
    static func make(_ poll: PollSessions.Poll?, for request: Request) async -> Response {
        guard let poll else { return Response(status: .ok, body: .array(PollResult.unknown.encoded)) }
        if let result = await poll.result(afterHeartbeat: 1) {
            return Response(status: .ok, body: .array(result.encoded))
        }
        // Proxies pass a response on without delay only if it is chunked, or has this header.
        if ["X-Forwarded-For", "Forwarded", "Via", "Connection"].contains(where: {
            request.headers[$0] != nil
        }) {
            return Response(
                status: .ok, headers: ["X-Accel-Buffering": "no"],
                body: .stream(length: nil, PollResponse(poll)))
        }
        let length = poll.timing.count - 2 + PollResult.length
        return Response(status: .ok, body: .stream(length: Int64(length), PollResponse(poll)))
    }

    func next() async throws -> BodyPart? {
        let number = sent.withLock { $0 } + 1
        guard number <= poll.timing.count else { return nil }
        let result = await poll.result(afterHeartbeat: number)
        sent.withLock { $0 = result == nil ? number : poll.timing.count }
        guard let result else { return .bytes(ByteBuffer(bytes: [0])) }
        return .bytes(
            ByteBuffer(bytes: Array(repeating: 0, count: poll.timing.count - number) + result.encoded))
    }

    func cancelled() {}
}
