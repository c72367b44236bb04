import Glibc
import NIOCore
import Support

/// Serves the first request of each of an acceptor's connections if that needs no waiting.
final class FirstRequestHandler {
    /// What happens to a connection after its first response.
    enum Next { case closes, waits, continues }

    /// The largest response, in bytes, that TCP sends without an acknowledgment: ten segments (RFC 6928) at
    /// the minimum IPv6 MTU.
    private static let firstFlight = 12_000

    private let serverContext: HTTPServerContext
    private var nextRequest: UInt64
    private var date = LoopState.DateLine()
    /// The header lines of the previous request. The next client probably sends the same ones.
    private var lines: HeaderLines?
    private let recent: ResponseCache
    /// The version of the responder that produced the cached responses.
    private var responderVersion = 0
    private var sent = ByteBuffer()

    /// - Parameters:
    ///   - index: A number unique among event loops and acceptors, which keeps their request IDs distinct.
    ///   - room: The capacity of the response cache in bytes.
    init(_ serverContext: HTTPServerContext, index: Int, room: Int) {
        self.serverContext = serverContext
        nextRequest = UInt64(index) << 48
        recent = ResponseCache(room: room)
    }

    /// Whether the response cache is empty, so that `sweep` has nothing to do.
    var isEmpty: Bool { recent.isEmpty }

    func sweep() { recent.sweep() }

    func forget() { recent.forget() }

    /// Returns a request reader for a new connection.
    func reader(port: Int?) -> RequestReader {
        var reader = RequestReader(limits: serverContext.parserLimits)
        reader.port = port
        if let lines { reader.expect(lines) }
        return reader
    }

    /// Responds to the buffered request. Returns nil if the request is incomplete or needs an event loop to
    /// read it.
    func give(_ arrival: inout AcceptedConnection) -> Next? {
        let isLoopback = arrival.address?.isLoopback ?? false
        var again: ResponseCache.Key?
        if serverContext.accessLog == nil {
            let version = serverContext.responder.version
            if version != responderVersion { recent.forget() }
            responderVersion = version
            let found = arrival.reader.findAgain(in: recent, isSecure: false, isLoopback: isLoopback)
            switch found?.0 {
            case .answered(let answer):
                if let length = found?.length, let next = give(answer, again: length, &arrival) {
                    return next
                }
            case .wanted(let key): again = key
            case .new, nil: break
            }
        }
        guard var exchange = arrival.reader.nextWhole() else { return nil }
        lines = arrival.reader.lines
        nextRequest &+= 1
        exchange.request.id = nextRequest
        exchange.request.remoteAddress = arrival.address
        exchange.request.connection = arrival.slot
        exchange.request.isLoopback = isLoopback
        exchange.request.wantsReuse = again != nil
        if serverContext.accessLog != nil {
            exchange.started = .now()
            exchange.forwardedClient = serverContext.responder.value.forwardedClient(of: exchange.request)
        }
        return answer(&exchange, &arrival, again: again)
    }

    private func answer(
        _ exchange: inout Exchange, _ arrival: inout AcceptedConnection, again: ResponseCache.Key?
    )
        -> Next
    {
        let answer = serverContext.responder.value.respond(to: exchange.request)
        guard case .now(let response) = answer, response.body.isInlined else {
            arrival.begun = .answer(exchange, answer)
            return .continues
        }
        let outgoing = PreparedResponse(response, for: exchange, boundary: serverContext.boundary)
        exchange.closes = exchange.closes || serverContext.limits.requestsPerConnection <= 1
        date.renew(Int64(time(nil)))
        sent.clear()
        var length = 0
        let closes = exchange.closes
        func write(_ body: UnsafeRawBufferPointer?) {
            length = body?.count ?? 0
            HeadWriter.write(outgoing, date: date.bytes, closes: closes, body: body, into: &sent)
        }
        switch outgoing.payload {
        case .none: write(nil)
        case .array(let bytes): bytes.withUnsafeBytes { write($0) }
        case .bytes(let buffer): buffer.withUnsafeReadableBytes { write($0) }
        case .parts, .stream:
            arrival.begun = .answer(exchange, answer)
            return .continues
        }
        exchange.status = outgoing.status.code
        exchange.servedFrom = response.servedFrom
        let count = ResponseCount(exchange, Int64(length))
        response.delivery?.responseEnded(status: count.status, bytes: count.bytes)
        if let again, let reuse = response.reuse {
            recent.keep(
                ResponseCache.Answer(
                    again, bytes: Array(sent.readableBytesView), closes: closes, date: date, nil, count, reuse
                ))
        }
        serverContext.accessLog?(AccessRecord(exchange, .complete, bytes: Int64(length)))
        return sent.withUnsafeReadableBytes { send($0, closes, count, &arrival) }
    }

    /// Sends the cached response to an identical earlier request, if it is still valid.
    /// - Parameter length: The length of the request in bytes.
    private func give(_ answer: ResponseCache.Answer, again length: Int, _ arrival: inout AcceptedConnection)
        -> Next?
    {
        let client = arrival.address?.ipAddress
        guard answer.reuse.use(for: client) else {
            recent.drop(answer)
            return nil
        }
        answer.uses += 1
        client.flatMap { answer.reuse.delivery(to: $0) }?
            .responseEnded(status: answer.count.status, bytes: answer.count.bytes)
        arrival.reader.skip(length, with: answer.key.lines)
        date.renew(Int64(time(nil)))
        answer.renew(date)
        return answer.bytes.withUnsafeBytes { send($0, answer.closes, answer.count, &arrival) }
    }

    private func send(
        _ bytes: UnsafeRawBufferPointer, _ closes: Bool, _ count: ResponseCount,
        _ arrival: inout AcceptedConnection
    ) -> Next {
        let descriptor = arrival.descriptor
        // MSG_MORE lets the FIN go out with the last segment.
        let flags = CInt(MSG_NOSIGNAL) | (closes ? CInt(MSG_MORE) : 0)
        let taken = Glibc.send(descriptor, bytes.baseAddress, bytes.count, flags)
        serverContext.metrics.count(count)
        arrival.served = 1
        guard taken == bytes.count else {
            arrival.begun = .rest(ByteBuffer(bytes: bytes[max(0, taken)...]), closes: closes)
            return .continues
        }
        let isDry = arrival.reader.isDry
        guard closes else { return isDry ? .waits : .continues }
        _ = shutdown(descriptor, CInt(SHUT_WR))
        if isDry, taken <= Self.firstFlight { return .closes }
        // If the client sent more data, a closed socket would discard the unsent bytes.
        arrival.begun = .end
        return isDry ? .waits : .continues
    }
}
