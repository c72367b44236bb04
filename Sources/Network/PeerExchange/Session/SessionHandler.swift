internal import Gossip
internal import NIOCore
internal import Support

/// Handles one connection between two nodes on its event loop: first the handshake, then calls from the
/// dialing side and replies from the listening side.
final class SessionHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    enum Role {
        /// The node expected at the address, or nil to accept any member.
        case dialler(NodeID?, at: Endpoint)
        case listener(serve: @Sendable (PeerRequest, PeerIdentity) async -> PeerReply)
    }

    let role: Role
    let identity: SessionIdentity
    let limits: SessionLimits
    let counters: ExchangeCounters
    var driver: HandshakeDriver
    var codec: FrameCodec?
    var peer: PeerIdentity?
    var context: ChannelHandlerContext?
    private var inbox = FrameInbox()
    private var assembly = MessageAssembly()
    var calls: [UInt32: PendingCall] = [:]
    /// The size in bytes from which a fragment counts as large, so that other replies may be queued behind
    /// it.
    private static let largeFragmentSize = 4096
    /// The bytes of a message that are encrypted for one write. With their frames, they fill a buffer of 256 KiB, which
    /// is still in the processor's cache when the kernel copies it.
    private static let batchSize = 7 * FrameCodec.fragmentLimit
    var times = CallTimes()
    var time = RunningTime()
    /// Checks the timeouts of all calls.
    var callTimer: Scheduled<Void>?
    private var answering = 0
    var handshakeBytes = 0
    /// Sends the replies if they leave the zone.
    var sender: YieldingSender?
    var nextCall: UInt32 = 1
    /// The time since which the peer has sent nothing although a call is outstanding.
    var silentSince: GossipTime?
    var handshakeTimer: Scheduled<Void>?
    private var idleTimer: Scheduled<Void>?
    var idleTimeout: Duration
    var failure: PeerFailure?
    /// The dialing member's record, until its first frame proves that the handshake was not a replay.
    var unproven: MemberRecord?
    /// Fulfilled with the peer's record once both sides are authenticated.
    let ready: EventLoopPromise<MemberRecord>

    init(
        _ role: Role, identity: SessionIdentity, limits: SessionLimits, counters: ExchangeCounters,
        loop: any EventLoop
    ) {
        self.role = role
        self.identity = identity
        self.limits = limits
        idleTimeout = limits.idleTimeout
        self.counters = counters
        ready = loop.makePromise()
        switch role {
        case .dialler: driver = .initiator(identity.credentials, generation: identity.generation)
        case .listener: driver = .responder(identity.credentials)
        }
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        if context.channel.isActive { channelActive(context: context) }
    }

    func handlerRemoved(context: ChannelHandlerContext) { end(.closed("session ended")) }

    func channelActive(context: ChannelHandlerContext) {
        guard handshakeTimer == nil else { return }
        guard case .dialler(let node, _) = role else { return expectNext(in: limits.greetingTimeout) }
        expectNext(in: limits.handshakeTimeout)
        if let node { begin(with: node) } else { write(driver.askForName()) }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        guard codec == nil else {
            if crossesZones { counters.receivedFromOtherZone(bytes.readableBytes) }
            readFrames(from: &bytes)
            // The beginning of a large frame also counts as progress on a reply.
            let now = readTime()
            times.noteReceived(isLarge: inbox.begunCount >= Self.largeFragmentSize, now: now)
            silentSince = calls.isEmpty ? nil : now
            return
        }
        follow(driver.receive(bytes.readableBytesView))
    }

    func channelInactive(context: ChannelHandlerContext) {
        end(failure ?? .closed(peer == nil ? "handshake incomplete" : "the peer disconnected"))
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { fail(.closed("\(error)")) }

    // MARK: frames

    var crossesZones: Bool { peer.map { $0.zone != identity.credentials.zone } ?? false }

    private func readFrames(from read: inout ByteBuffer) {
        do throws(FrameCodec.Failure) {
            while failure == nil, let frame = inbox.next(from: &read), let fragment = try codec?.open(frame) {
                receive(fragment)
            }
        } catch {
            fail(.malformed("an encrypted frame from the peer failed authentication"))
        }
    }

    private func receive(_ fragment: FrameCodec.Fragment) {
        if let unproven { met(unproven) }
        // The call keeps the session open during a reply.
        if fragment.isLast || !fragment.isReply { touch() }
        if fragment.isReply, fragment.bytes.readableBytes >= Self.largeFragmentSize {
            times.noteReceived(isLarge: true, now: readTime())
        }
        do throws(MessageAssembly.TooLarge) {
            let expected = calls[fragment.call]?.expected ?? 0
            guard let whole = try assembly.add(fragment, expected: expected) else { return }
            guard whole.isReply else { return answerCall(whole.call, whole.bytes) }
            if whole.call == DelayProbe.call { receiveProbe(whole) } else { finishCall(whole) }
        } catch {
            fail(.malformed("message too large"))
        }
    }

    private func receiveProbe(_ message: SessionMessage) {
        guard var probe = DelayProbe(parsing: ByteBuffer(bytes: message.bytes)) else { return }
        if case .listener = role {
            sender?.record(probe)
        } else if context?.channel.isWritable == true {
            probe.received = NIODeadline.now().uptimeNanoseconds / 1000
            send(probe.message)
        }
    }

    private func finishCall(_ message: SessionMessage) {
        // Discard the reply to an abandoned call.
        guard let waiting = calls.removeValue(forKey: message.call) else { return }
        do throws(WireError) {
            waiting.promise.succeed(try message.reply())
        } catch {
            waiting.promise.fail(PeerFailure.malformed("\(error)"))
        }
    }

    private func answerCall(_ call: UInt32, _ bytes: [UInt8]) {
        guard case .listener(let serve) = role, let peer, let context else {
            return fail(.malformed("unexpected request on an outgoing connection"))
        }
        guard answering < limits.callsAtOnce else { return reply(.busy(100), to: call) }
        let request: PeerRequest
        do throws(WireError) {
            guard let known = try PeerRequest.decode(bytes) else {
                return reply(.unsupported, to: call)
            }
            request = known
        } catch {
            return reply(.failed("\(error)"), to: call)
        }
        keepIfTunnel(request)
        if case .tunnel = request { sender?.servesChild = true }
        let isUrgent =
            switch request {
            case .exchange, .find, .statement: true
            default: false
            }
        answering += 1
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        let loop = context.eventLoop
        Task { [counters] in
            let answer = await serve(request, peer)
            if request.isForContent, case .ok(let bytes) = answer {
                counters.count(peer.id) { $0.bytesOut += UInt64(bytes.count) }
            }
            loop.execute {
                // A call counts until its reply is written, so that a peer that does not read cannot pile up
                // replies in memory.
                let written = loop.makePromise(of: Void.self)
                written.futureResult.whenComplete { _ in bound.value.answering -= 1 }
                bound.value.reply(answer, to: call, isUrgent: isUrgent, written)
            }
        }
    }

    private func reply(
        _ reply: PeerReply, to call: UInt32, isUrgent: Bool = false, _ written: EventLoopPromise<Void>? = nil
    ) {
        let message = SessionMessage(reply, call: call)
        guard let sender, failure == nil else { return send(message, written) }
        touch()
        sender.send(message, isUrgent: isUrgent, written: written)
    }

    func seal(_ message: SessionMessage, part: Range<Int>, to buffer: inout ByteBuffer) -> Bool {
        guard let context, failure == nil else { return false }
        let before = buffer.readableBytes
        do throws(FrameCodec.Failure) {
            try codec?.write(message, part: part, to: &buffer)
        } catch {
            // The caller is in the middle of a write, so the session must not be closed from here.
            context.eventLoop.assumeIsolated().execute {
                self.fail(.closed("the peer connection reached the message limit of its key"))
            }
            return false
        }
        if crossesZones { counters.sentToOtherZone(buffer.readableBytes - before) }
        return true
    }

    func send(_ message: SessionMessage, _ written: EventLoopPromise<Void>? = nil) {
        touch()
        var start = 0
        repeat {
            let part = start..<min(message.count, start + Self.batchSize)
            var buffer = ByteBuffer()
            guard codec != nil, let context, seal(message, part: part, to: &buffer) else {
                written?.fail(failure ?? .closed("session ended"))
                return
            }
            start = part.upperBound
            context.writeAndFlush(NIOAny(buffer), promise: start == message.count ? written : nil)
        } while start < message.count
    }

    /// Applies backpressure by not reading from a peer that does not read its replies. The dialing side keeps
    /// reading, or the two could deadlock.
    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if case .listener = role {
            context.channel.setOption(.autoRead, value: context.channel.isWritable).whenFailure { _ in }
        }
        context.fireChannelWritabilityChanged()
    }

    // MARK: the end

    /// Closes the session soon after its current calls finish. It must receive no new calls.
    func retire() {
        idleTimeout = .seconds(1)
        touch()
    }

    func touch() {
        guard let context else { return }
        idleTimer?.cancel()
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        idleTimer = context.eventLoop.scheduleTask(in: TimeAmount(idleTimeout)) {
            guard bound.value.calls.isEmpty, bound.value.answering == 0 else { return bound.value.touch() }
            bound.value.fail(.closed("idle timeout"))
        }
    }

    func fail(_ failure: PeerFailure) {
        guard self.failure == nil else { return }
        self.failure = failure
        // The last write (a rejection) is sent first. A caller that retries immediately finds the session
        // closed.
        context?.close(mode: .all, promise: nil)
        end(failure)
    }

    private func end(_ failure: PeerFailure) {
        if self.failure == nil { self.failure = failure }
        handshakeTimer?.cancel()
        idleTimer?.cancel()
        callTimer?.cancel()
        ready.fail(failure)
        sender?.close(failure)
        let waiting = calls
        calls = [:]
        for call in waiting.values { call.promise.fail(failure) }
        context = nil
    }
}
