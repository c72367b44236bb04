import NIOCore
import NIOSSL
import Support

/// The channel handler for one client connection. It serves requests one at a time, in order.
package final class HTTPConnection: ChannelDuplexHandler, UploadSource {
    package typealias InboundIn = ByteBuffer
    package typealias InboundOut = Never
    package typealias OutboundIn = Never
    package typealias OutboundOut = IOData

    /// The bytes of responses to pipelined requests that are collected for one write.
    private static let batchLimit = 64 << 10

    let serverContext: HTTPServerContext
    let loop: LoopState
    let client: ClientChannel
    var state = ConnectionState.reading
    var reader: RequestReader
    var deadlines = Deadlines()
    /// The upload state of the current request, if its body is streamed.
    var upload: UploadState?
    /// Nil unless the connection holds or awaits memory of the server's `InputBudget`.
    var claims: InputClaims?
    /// The index of this connection in the event loop's list.
    var index = 0
    var isGoingOn = false

    var address: SocketAddress?
    /// `address` without its port, as text.
    var addressName: String?
    var isLoopback = false
    /// Nil until the connection is registered with the connection counter.
    private var slot: ConnectionSlot?
    var served = 0
    /// Whether a large body has been sent over TLS. The TLS layer never shrinks its output buffer.
    var hasLargeBuffer = false
    /// The work that an acceptor started.
    var begun: AcceptedConnection.Begun?
    let wasAccepted: Bool
    /// Set if the connection began with a CONNECT request.
    private(set) var tunnel: Tunnel?
    /// Whether the connection counts in `PlainClients`.
    private var isPlainByChoice = false

    package init(serverContext: HTTPServerContext, loop: LoopState, tls: NIOSSLServerHandler?) {
        self.serverContext = serverContext
        self.loop = loop
        client = ClientChannel(loop: loop, tls: tls)
        reader = RequestReader(limits: serverContext.parserLimits)
        wasAccepted = false
    }

    /// Takes over a connection from an acceptor.
    package init(
        serverContext: HTTPServerContext, loop: LoopState, tls: NIOSSLServerHandler?,
        _ arrival: AcceptedConnection
    ) {
        self.serverContext = serverContext
        self.loop = loop
        client = ClientChannel(loop: loop, tls: tls)
        reader = arrival.reader
        address = arrival.address
        slot = arrival.slot
        served = arrival.served
        begun = arrival.begun
        tunnel = arrival.tunnel
        wasAccepted = true
        isPlainByChoice = arrival.transport == .plainByChoice
    }

    package func handlerAdded(context: ChannelHandlerContext) {
        client.open(context, for: self)
        loop.add(self)
        if !wasAccepted {
            serverContext.metrics.connections.add()
            serverContext.metrics.accepted.add()
        }
        expect(.request)
        if context.channel.isActive { start(context) }
    }

    package func channelActive(context: ChannelHandlerContext) { start(context) }

    private func start(_ context: ChannelHandlerContext) {
        if !wasAccepted {
            reader.port = context.localAddress?.port
            if let lines = loop.recent.lines { reader.expect(lines) }
            address = context.remoteAddress
        }
        addressName = address?.ipAddress
        isLoopback = address.map(\.isLoopback) ?? false
        if loop.isDraining { return cut() }
        if !wasAccepted { slot = serverContext.counter.enter(address) }
        guard slot?.verdict != .admitted else { return endWhatWasBegun() }
        serverContext.metrics.refusedConnections.add()
        guard slot?.verdict == .refusedConnections else { return cut() }
        refuse(
            .text(
                .serviceUnavailable, "Too many connections: try again in a few seconds.",
                headers: ["Retry-After": "5"]))
    }

    private func endWhatWasBegun() {
        guard wasAccepted else { return }
        switch begun.take() {
        case .answer(let exchange, let answer)?: begin(answer, exchange, again: nil)
        case .rest(var bytes, let closes)?:
            loop.scratch.writeBuffer(&bytes)
            if closes { finish(lingers: true) }
        case .end?:
            state.finish(lingers: true)
            reader.stop()
            finished()
        case nil: break
        }
        proceed()
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch state {
        case .finishing, .lingering, .closed: return
        case .reading, .answering, .sending: break
        }
        let bytes = Self.unwrapInboundIn(data)
        deadlines.received(bytes.readableBytes, at: loop.now, serverContext.timeout)
        guard reader.append(consume bytes), !reader.isPaused || claimUnrequestedInput() else {
            return client.leave()
        }
        client.renewTurn()
        if case .reading = state { return proceed() }
        if upload != nil { deliverUpload() }
        regulateReading()
    }

    package func read(context: ChannelHandlerContext) {
        if reader.mayRead() { context.read() }
    }

    package func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { proceed() }
    }

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case ChannelEvent.inputClosed? = event as? ChannelEvent else { return }
        reader.hasEnded = true
        switch state {
        case .reading: proceed()
        case .lingering: cut()
        case .answering: if upload != nil { deliverUpload() }
        case .sending, .finishing, .closed: break
        }
    }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        serverContext.rejections.note(error, from: addressName)
        // After any error, such as a reset or a TLS alert, the client cannot be served further.
        client.cut()
    }

    package func channelInactive(context: ChannelHandlerContext) { teardown() }

    package func handlerRemoved(context: ChannelHandlerContext) {
        teardown()
        client.close()
    }

    /// Releases the connection's resources. Later calls do nothing.
    private func teardown() {
        guard let left = state.close() else { return }
        upload?.give(.failure(.cutShort))
        upload = nil
        switch left {
        case .answering(let exchange, let task):
            task.cancel()
            concludeLong(exchange, .aborted, bytes: 0)
        case .sending(let sender):
            sender.cancel()
            conclude(sender, .aborted, bytes: sender.handedOver)
        case .reading, .finishing, .lingering, .closed: break
        }
        deadlines.disarm()
        releaseClaims()
        loop.remove(self)
        serverContext.metrics.connections.subtract()
        slot?.release()
        if isPlainByChoice { serverContext.plainClients.count(-1, of: address) }
    }

    // MARK: request handling

    /// Serves requests and sends bodies until the connection has to wait.
    func proceed() {
        guard !isGoingOn else { return }
        isGoingOn = true
        defer { isGoingOn = false }
        while true {
            switch state {
            case .reading:
                answerRequests()
                guard case .sending = state else { return }
            case .sending(let sender):
                sender.handOver()
                switch sender.state {
                case .going, .waiting, .cancelled: return
                case .done:
                    state.sent()
                    conclude(sender, .complete, bytes: sender.sent)
                case .broken: giveUp(sender)
                }
            case .answering, .finishing, .lingering, .closed: return
            }
        }
    }

    /// Serves the buffered requests until one has to wait or the client stops reading responses fast enough.
    private func answerRequests() {
        // A write may find that the client has disconnected, so check the state on each iteration.
        while reader.rest != .nothing, acceptsMoreResponses(), case .reading = state {
            var again: ResponseCache.Key?
            if mayAnswerAgain,
                let (found, length) = reader.findAgain(
                    in: loop.recent, isSecure: client.isSecure, isLoopback: isLoopback)
            {
                switch found {
                case .answered(let answer): if give(answer, again: length) { continue }
                case .wanted(let key): again = key
                case .new: if servePublicFile() { continue }
                }
            }
            do throws(RequestRejection) {
                guard let event = try reader.next() else { break }
                switch consume event {
                case .request(let exchange): answer(exchange, again: again)
                case .expectsContinue: loop.scratch.writeStaticString(Self.goAhead)
                case .upload(var exchange, let expectsContinue):
                    upload = UploadState(expectsContinue: expectsContinue)
                    exchange.request.upload = RequestUpload(self, on: loop.eventLoop)
                    answer(exchange, again: nil)
                }
            } catch {
                reject(error)
            }
        }
        client.sendAnswers()
        if case .reading = state { awaitClient() }
        regulateReading()
    }

    /// Returns whether the client can accept more responses. Batched responses are written first if the batch
    /// is large or the channel is not writable.
    private func acceptsMoreResponses() -> Bool {
        if loop.scratch.readableBytes >= Self.batchLimit || !client.isWritable {
            client.sendAnswers()
        }
        return client.isWritable
    }

    func regulateReading() {
        if claims != nil, reader.needsNoClaim { releaseClaims() }
        if reader.regulate() { client.read() }
    }

    private func answer(_ exchange: consuming Exchange, again: ResponseCache.Key?) {
        deadlines.requestReceived()
        exchange.request.wantsReuse = again != nil
        exchange.request.remoteAddress = address
        exchange.request.connection = slot
        exchange.request.remoteName = addressName
        exchange.request.isLoopback = isLoopback
        exchange.request.isSecure = client.isSecure
        exchange.request.clientCertificate = client.certificate
        exchange.request.id = loop.nextRequestID()
        if serverContext.accessLog != nil {
            exchange.started = .now()
            exchange.forwardedClient = serverContext.responder.value.forwardedClient(of: exchange.request)
        }
        let answer =
            if let tunnel {
                tunnel.respond(to: exchange.request, serverContext)
            } else if let responder = loop.responder {
                responder.respond(to: exchange.request)
            } else {
                serverContext.responder.value.respond(to: exchange.request)
            }
        begin(answer, exchange, again: again)
    }

    private func begin(_ answer: Answer, _ exchange: consuming Exchange, again: ResponseCache.Key?) {
        switch answer {
        case .now(let response):
            if !endUpload() { exchange.closes = true }
            begin(response, exchange, again: again)
        case .later(let work):
            client.sendAnswers()
            guard case .reading = state else { return }
            deadlines.disarm()
            serverContext.metrics.requestsInFlight.add()
            exchange.started = .now()
            let (bound, eventLoop) = (NIOLoopBound(self, eventLoop: loop.eventLoop), loop.eventLoop)
            let task = Task {
                let response = await work()
                eventLoop.execute { bound.value.deliver(response) }
            }
            state.answer(exchange, by: task)
        }
    }

    /// Starts sending the response that a responder's task produced.
    private func deliver(_ response: Response) {
        guard var exchange = state.answered() else {
            if case .stream(_, let producer) = response.body { producer.cancelled() }
            return
        }
        serverContext.metrics.requestsInFlight.subtract()
        serverContext.metrics.waits.observe(Duration(.now() - exchange.started))
        let rejection = upload?.rejection
        if !endUpload() || rejection != nil { exchange.closes = true }
        // A reserved connection stays open for days, and thousands of them must not each keep up to a megabyte.
        if hasLargeBuffer, slot?.isReserved == true { exchange.closes = true }
        if rejection != nil, case .stream(_, let producer) = response.body { producer.cancelled() }
        begin(rejection.map(countedResponse) ?? response, exchange)
        proceed()
        regulateReading()
    }

    /// Rejects an invalid request and closes the connection.
    func reject(_ rejection: RequestRejection) { refuse(countedResponse(to: rejection)) }

    private func countedResponse(to rejection: RequestRejection) -> Response {
        serverContext.metrics.rejected.add(rejection.reason)
        var response = Response.text(rejection.status, rejection.explanation)
        if rejection.status.code == 405 { response.headers["Allow"] = "GET, HEAD" }
        if rejection.status.code == 503 { response.headers["Retry-After"] = "5" }
        return response
    }

    func refuse(_ response: Response) {
        var refused = reader.stop()
        refused.request.remoteAddress = address
        refused.request.id = loop.nextRequestID()
        refused.closes = true
        begin(response, refused)
    }

    // MARK: ends

    /// Sends the pending output, then closes the connection.
    func finish(lingers: Bool) {
        state.finish(lingers: lingers)
        reader.stop()
        regulateReading()
        expect(.progress)
        let batch = loop.drainScratch()
        client.write(.byteBuffer(batch)) { _ in self.finished() }
        loop.giveBack(batch)
    }

    private func finished() {
        guard case .finishing(let lingers) = state else { return }
        guard lingers, !reader.hasEnded else { return client.leave() }
        // The TLS handler keeps reading by itself until the client sends close_notify.
        if client.isSecure { return client.cut() }
        state.linger()
        expect(.end)
        client.closeOutput()
    }

    /// Closes the connection immediately, in such a way that the client cannot mistake a partial body for a
    /// complete one.
    func cut() {
        if case .sending(let sender) = state, sender.endsWithConnection {
            client.reset()
        } else {
            client.leave()
        }
    }

    /// Prepares for server shutdown. An idle connection closes now, and any other after its response.
    func drain() {
        guard case .reading = state, reader.rest == .nothing else { return }
        // Write only if output is pending, because a write before the TLS handshake would wait for the
        // handshake.
        if client.waiting > 0 { finish(lingers: false) } else { client.leave() }
    }

    // MARK: deadlines

    func expect(_ awaited: Deadlines.Awaited) {
        deadlines.expect(awaited, from: loop.now, serverContext.timeout)
    }

    /// Sets the deadline after all buffered requests are served: for the next request, the rest of one, or
    /// room for more responses.
    private func awaitClient() {
        let awaited: Deadlines.Awaited =
            switch reader.rest {
            case .nothing: .request
            // Further requests do not show that the client is reading its responses.
            case .head: client.isWritable ? .head : .progress
            case .body: .body
            }
        let isLast = reader.hasEnded || loop.isDraining && awaited == .request
        if isLast, awaited != .progress { return finish(lingers: false) }
        // Each request is timed from its own first byte.
        if awaited == .request || awaited != deadlines.awaited { expect(awaited) }
        if awaited == .head || awaited == .body { claimRest() }
    }

    /// Enforces the deadlines. Called by the event loop's sweep.
    func check(_ now: NIODeadline) {
        var handedOver: Int64?
        if case .sending(let sender) = state {
            handedOver = sender.handedOver
            sender.count(in: serverContext.metrics)
            // A client that has disconnected must not keep a download running.
            if reader.hasEnded, sender.timeWithoutPart(at: now) >= serverContext.timeout.halfClosed {
                return cut()
            }
        }
        if deadlines.needsLook(handedOver: handedOver) {
            deadlines.look(waiting: client.waiting, handedOver: handedOver, at: now, serverContext.timeout)
        }
        switch deadlines.missed(at: now) ?? partHoldingUpOthers(at: now) {
        case .head: reject(rejection(ofOverdue: "headers"))
        case .body where upload != nil: failUpload(.stalled, rejection(ofOverdue: "body"))
        case .body: reject(rejection(ofOverdue: "body"))
        case .request, .progress, .end: cut()
        case nil: break
        }
    }
}
