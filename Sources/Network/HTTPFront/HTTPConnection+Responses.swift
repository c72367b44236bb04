import NIOCore
import Support

/// Writes responses and records their completion.
extension HTTPConnection {
    /// Starts sending a response. A small response is complete when this returns, and waits in the event
    /// loop's scratch buffer for the write that ends the batch. `proceed` sends larger ones.
    /// - Parameter again: The cache key, if the response should be cached.
    func begin(
        _ response: Response, _ exchange: consuming Exchange, again: ResponseCache.Key? = nil
    ) {
        reader.answered()
        let start = loop.scratch.readableBytes
        let outgoing = PreparedResponse(response, for: exchange, boundary: serverContext.boundary)
        outgoing.unneeded?.cancelled()
        exchange.closes =
            exchange.closes || loop.isDraining || (reader.hasEnded && reader.isDry)
            || served + 1 >= serverContext.limits.requestsPerConnection || outgoing.framing == .untilClose
        exchange.status = outgoing.status.code
        exchange.servedFrom = response.servedFrom
        exchange.delivery = response.delivery
        let closes = exchange.closes
        var length = 0
        switch outgoing.payload {
        case .none: write(outgoing, closes, body: nil)
        case .array(let bytes):
            bytes.withUnsafeBytes { write(outgoing, closes, body: $0) }
            length = bytes.count
        case .bytes(let buffer):
            buffer.withUnsafeReadableBytes { write(outgoing, closes, body: $0) }
            length = buffer.readableBytes
        case .parts(let parts):
            write(outgoing, closes, body: nil)
            if !closes, let again, let reuse = response.reuse, parts.count == 1,
                case .file(let file) = parts[0]
            {
                loop.keep(ResponseCount(exchange, file.count), from: start, file, for: again, reuse)
            }
            return send(exchange, outgoing.framing, parts, nil)
        case .stream(let producer):
            write(outgoing, closes, body: nil)
            return send(exchange, outgoing.framing, [], producer)
        }
        conclude(exchange, .complete, bytes: Int64(length))
        if !closes, let again, let reuse = response.reuse {
            loop.keep(ResponseCount(exchange, Int64(length)), from: start, nil, for: again, reuse)
        }
    }

    func write(_ outgoing: borrowing PreparedResponse, _ closes: Bool, body: UnsafeRawBufferPointer?) {
        HeadWriter.write(
            outgoing, date: loop.date.bytes, closes: closes, body: body, into: &loop.scratch)
    }

    /// Sends a body after the head in the scratch buffer.
    /// - Parameter offset: The offset at which to resume the first part, if its beginning was already sent.
    func send(
        _ exchange: consuming Exchange, _ framing: PreparedResponse.Framing, _ parts: [BodyPart],
        _ producer: (any BodyProducer)?, from offset: Int64? = nil
    ) {
        serverContext.metrics.requestsInFlight.add()
        deadlines.bodyBegins()
        // Set the state first: if the write finds the client gone, the response is aborted like any other.
        state.send(BodySender(exchange, framing, parts, producer, from: offset, to: client, serverContext))
        if case .file(let slice)? = parts.first, slice.count > FileCursor.copied, !client.isSecure {
            client.sendAnswers(isFollowed: true)
        } else {
            client.write(loop.drainScratch())
        }
    }

    /// Whether the response cache may be used: there is no access log, the client has no certificate that rules
    /// could name, the connection is no tunnel, in which the same request has another meaning, and it stays open after
    /// the next response unless the request itself closes it.
    var mayAnswerAgain: Bool {
        serverContext.accessLog == nil && !reader.hasEnded && !loop.isDraining && client.certificate == nil
            && tunnel == nil && served + 1 < serverContext.limits.requestsPerConnection
    }

    /// Sends the cached response to an identical earlier request, if it is still valid.
    /// - Parameter length: The length of the request in bytes.
    /// - Returns: False if the request has to be parsed.
    func give(_ answer: ResponseCache.Answer, again length: Int) -> Bool {
        guard answer.reuse.use(for: addressName) else {
            loop.recent.drop(answer)
            return false
        }
        answer.uses += 1
        deadlines.requestReceived()
        reader.skip(length, with: answer.key.lines)
        answer.renew(loop.date)
        loop.scratch.writeBytes(answer.bytes)
        let delivery = addressName.flatMap { answer.reuse.delivery(to: $0) }
        if let file = answer.file {
            // Skip the fast path for pipelined requests, whose turns would follow each other without yielding.
            let offset = reader.isDry ? client.sendAtOnce(file) : nil
            guard offset == file.range.upperBound else {
                let exchange = Exchange(again: answer.count, delivery: delivery)
                send(exchange, .length(file.count), [.file(file)], nil, from: offset)
                return true
            }
        }
        delivery?.responseEnded(status: answer.count.status, bytes: answer.count.bytes)
        conclude(answer.count)
        return true
    }

    /// Serves the next request if it is for a public file.
    /// - Returns: False if the request has to be parsed.
    func servePublicFile() -> Bool {
        guard let responder = loop.responder, let file = reader.consumePublicFileRequest(from: responder)
        else {
            return false
        }
        deadlines.requestReceived()
        file.bytes.withUnsafeBytes { write(PreparedResponse(headOf: file), false, body: $0) }
        conclude(ResponseCount(status: 200, servedFrom: .local, bytes: Int64(file.bytes.count)))
        return true
    }

    /// Records a completed response.
    func conclude(_ answer: ResponseCount) {
        serverContext.metrics.count(answer)
        served += 1
    }

    /// Records the end of a response sent by a `BodySender`. Some of its bytes are already in the metrics.
    func conclude(_ sender: BodySender, _ outcome: AccessRecord.Outcome, bytes: Int64) {
        if client.isSecure, bytes > PreparedResponse.inlined { hasLargeBuffer = true }
        concludeLong(sender.exchange, outcome, bytes: bytes, uncounted: sender.uncounted(of: bytes))
    }

    /// Records the end of a response that was counted as in flight.
    func concludeLong(
        _ exchange: borrowing Exchange, _ outcome: AccessRecord.Outcome, bytes: Int64,
        uncounted: Int64? = nil
    ) {
        serverContext.metrics.requestsInFlight.subtract()
        conclude(exchange, outcome, bytes: bytes, uncounted: uncounted)
    }

    /// Records the end of a response. After a complete one, the connection reads the next request or closes.
    func conclude(
        _ exchange: borrowing Exchange, _ outcome: AccessRecord.Outcome, bytes: Int64,
        uncounted: Int64? = nil
    ) {
        serverContext.metrics.count(ResponseCount(exchange, uncounted ?? bytes))
        exchange.delivery?.responseEnded(status: exchange.status, bytes: bytes)
        if let log = serverContext.accessLog { log(AccessRecord(copy exchange, outcome, bytes: bytes)) }
        switch outcome {
        case .complete:
            served += 1
            if exchange.closes { finish(lingers: true) }
        case .aborted: serverContext.metrics.aborted.add()
        case .truncated: serverContext.metrics.truncated.add()
        }
    }

    /// Closes the connection early because the body cannot be completed, so that the client does not mistake
    /// it for complete.
    func giveUp(_ sender: BodySender) {
        conclude(sender, .truncated, bytes: sender.handedOver)
        state.finish(lingers: false)
        expect(.end)
        if sender.endsWithConnection { client.reset() } else { client.cut() }
    }
}
