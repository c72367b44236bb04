internal import Gossip
internal import NIOCore
internal import Support

/// Handles one connection between two nodes on its event loop: first the handshake, then calls from the
/// dialing side and replies from the listening side.
final class SessionHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    enum Role {
        /// The node expected at the address, or nil to accept any member.
        case dialler(NodeID?)
        case listener(serve: @Sendable (PeerRequest, PeerIdentity) async -> PeerReply)
    }

    private let role: Role
    private let identity: SessionIdentity
    private let limits: SessionLimits
    private let counters: ExchangeCounters
    private var driver: HandshakeDriver
    private var codec: FrameCodec?
    private var peer: PeerIdentity?
    private var context: ChannelHandlerContext?
    private var inbox = ByteBuffer()
    private var assembly = MessageAssembly()
    private var calls: [UInt32: PendingCall] = [:]
    /// The size in bytes from which a fragment counts as large, so that other replies may be queued behind
    /// it.
    private static let largeFragmentSize = 4096
    private var times = CallTimes()
    private var time = RunningTime()
    /// Checks the timeouts of all calls.
    private var callTimer: Scheduled<Void>?
    private var answering = 0
    private var handshakeBytes = 0
    /// Sends the replies if they leave the zone.
    private var sender: YieldingSender?
    private var nextCall: UInt32 = 1
    /// The time since which the peer has sent nothing although a call is outstanding.
    private var silentSince: GossipTime?
    private var handshakeTimer: Scheduled<Void>?
    private var idleTimer: Scheduled<Void>?
    private var idleTimeout: Duration
    private var failure: PeerFailure?
    /// The dialing member's record, until its first frame proves that the handshake was not a replay.
    private var unproven: MemberRecord?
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
        guard case .dialler(let node) = role else { return expectNext(in: limits.greetingTimeout) }
        expectNext(in: limits.handshakeTimeout)
        if let node { begin(with: node) } else { write(driver.askForName()) }
    }

    /// Sets the timeout for the peer's next handshake step.
    private func expectNext(in time: Duration) {
        guard let context else { return }
        handshakeTimer?.cancel()
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        let due = NIODeadline.now() + TimeAmount(time)
        handshakeTimer = context.eventLoop.scheduleTask(deadline: due) {
            let wasPaused = NIODeadline.now() - due > TimeAmount(RunningTime.tolerance)
            if wasPaused { bound.value.expectNext(in: time) } else { bound.value.fail(.timedOut) }
        }
    }

    private func begin(with node: NodeID) {
        do throws(NoiseError) {
            write(try driver.begin(with: node, certifiedRecord: identity.certifiedRecord()))
        } catch {
            fail(.unreachable("invalid public key"))
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        guard codec == nil else {
            if crossesZones { counters.receivedFromOtherZone(bytes.readableBytes) }
            inbox.writeBuffer(&bytes)
            readFrames(context)
            // The beginning of a large frame also counts as progress on a reply.
            let now = readTime()
            times.noteReceived(isLarge: inbox.readableBytes >= Self.largeFragmentSize, now: now)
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

    // MARK: membership sync

    private func follow(_ step: HandshakeDriver.Step) {
        switch step {
        case .needsMore: break
        case .send(let bytes):
            expectNext(in: limits.greetingTimeout)
            write(bytes)
            follow(driver.receive([]))
        case .introduced(let node): begin(with: node)
        case .failed(let reason):
            if case .listener = role { counters.firstMessageDropped() }
            fail(.refused(reason))
        case .admit(let certifiedRecord):
            expectNext(in: limits.handshakeTimeout)
            decide(certifiedRecord)
        case .welcomed(.refused(_, let reason), _): fail(.refused("the peer rejected this node: \(reason)"))
        case .welcomed(.rotated(let step), _):
            identity.rotate(step)
            fail(.refused("the peer has newer cluster keys"))
        case .welcomed(.certifiedRecord(let certifiedRecord), let codec): welcomed(certifiedRecord, codec)
        }
    }

    /// Checks whether a node is a member, and passes the result to `then` on the event loop.
    private func admit(
        _ certifiedRecord: CertifiedMemberRecord,
        _ then: @escaping (SessionHandler, Result<Trust.Admission, TrustError>) -> Void
    ) {
        guard let context else { return }
        let bound = NIOLoopBound((self, then), eventLoop: context.eventLoop)
        let loop = context.eventLoop
        let admit = identity.admit
        Task {
            let result = await admit(certifiedRecord)
            loop.execute { bound.value.1(bound.value.0, result) }
        }
    }

    private func decide(_ certifiedRecord: CertifiedMemberRecord) {
        // The secret that is handed over must be no newer than the roots by which the peer was admitted.
        let keyring = identity.credentials.keyring.value
        admit(certifiedRecord) { handler, result in handler.decided(certifiedRecord, result, keyring) }
    }

    private func decided(
        _ certifiedRecord: CertifiedMemberRecord, _ result: Result<Trust.Admission, TrustError>,
        _ keyring: ClusterKeyring
    ) {
        do throws(NoiseError) {
            switch result {
            case .success where driver.generation < keyring.generation:
                // Without the rotation's members, a certificate from a stolen earlier root would pass.
                if keyring.roots?.lacksMembers == false {
                    write(try driver.finish(.rotated(keyring.step(to: driver.generation + 1))).bytes)
                }
                fail(.refused("\(certifiedRecord.record.node) has earlier cluster keys"))
            case .success(let admission):
                let (bytes, codec) = try driver.finish(.certifiedRecord(identity.certifiedRecord()))
                write(bytes)
                begin(codec, certifiedRecord, admission)
            case .failure(let refusal):
                counters.handshakeRefused()
                let (bytes, _) = try driver.finish(.refused(code: refusal.code, "\(refusal)"))
                write(bytes)
                fail(.refused("\(certifiedRecord.record.node): \(refusal)"))
            }
        } catch { fail(.closed("handshake failed")) }
    }

    private func welcomed(_ certifiedRecord: CertifiedMemberRecord, _ codec: FrameCodec) {
        admit(certifiedRecord) { handler, result in
            switch result {
            case .success(let admission): handler.begin(codec, certifiedRecord, admission)
            case .failure(let refusal):
                handler.fail(.refused("this node rejected \(certifiedRecord.record.node): \(refusal)"))
            }
        }
    }

    private func begin(
        _ codec: FrameCodec, _ certifiedRecord: CertifiedMemberRecord, _ admission: Trust.Admission
    ) {
        guard let context, failure == nil else { return }
        self.codec = codec
        peer = PeerIdentity(id: certifiedRecord.record.node, zone: admission.zone, roles: admission.roles)
        if case .dialler = role { met(certifiedRecord.record) } else { unproven = certifiedRecord.record }
        // Loopback has no link to share.
        let address = context.remoteAddress?.ipAddress ?? ""
        let isLocal = address == context.localAddress?.ipAddress || address.hasPrefix("127.")
        if case .listener = role, crossesZones, !isLocal {
            sender = YieldingSender(channel: context.channel, written: handshakeBytes) { [weak self] in
                self?.seal($0, to: &$1) ?? false
            }
        }
        readFrames(context)
    }

    private func met(_ record: MemberRecord) {
        unproven = nil
        handshakeTimer?.cancel()
        ready.succeed(record)
        touch()
    }

    // MARK: frames

    private var crossesZones: Bool { peer.map { $0.zone != identity.credentials.zone } ?? false }

    private func readFrames(_ context: ChannelHandlerContext) {
        guard var codec else { return }
        defer {
            self.codec = codec
            inbox.discardReadBytes()
        }
        do throws(FrameCodec.Failure) {
            while let fragment = try codec.read(&inbox, allocator: context.channel.allocator) {
                self.codec = codec
                receive(fragment)
                // Replies may have been written in the meantime.
                if let current = self.codec { codec = current }
                if failure != nil { return }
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
            guard let whole = try assembly.add(fragment) else { return }
            guard fragment.isReply else { return answerCall(fragment.call, whole) }
            if fragment.call == DelayProbe.call {
                receiveProbe(whole)
            } else {
                finishCall(fragment.call, whole)
            }
        } catch {
            fail(.malformed("message too large"))
        }
    }

    private func receiveProbe(_ bytes: ByteBuffer) {
        guard var probe = DelayProbe(parsing: bytes) else { return }
        if case .listener = role {
            sender?.record(probe)
        } else if context?.channel.isWritable == true {
            probe.received = NIODeadline.now().uptimeNanoseconds / 1000
            send(probe.encoded, call: DelayProbe.call, isReply: true)
        }
    }

    private func finishCall(_ call: UInt32, _ bytes: ByteBuffer) {
        // Discard the reply to an abandoned call.
        guard let waiting = calls.removeValue(forKey: call) else { return }
        do throws(WireError) {
            waiting.promise.succeed(try PeerReply(bytes))
        } catch {
            waiting.promise.fail(PeerFailure.malformed("\(error)"))
        }
    }

    private func answerCall(_ call: UInt32, _ bytes: ByteBuffer) {
        guard case .listener(let serve) = role, let peer, let context else {
            return fail(.malformed("unexpected request on an outgoing connection"))
        }
        guard answering < limits.callsAtOnce else { return reply(.busy(100), to: call) }
        let request: PeerRequest
        do throws(WireError) {
            guard let known = try PeerRequest.decode(Array(bytes.readableBytesView)) else {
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
        guard let sender, failure == nil else {
            return send(reply.buffer, call: call, isReply: true, written)
        }
        touch()
        sender.send(reply.buffer, call: call, isUrgent: isUrgent, written: written)
    }

    private func seal(_ fragment: FrameCodec.Fragment, to buffer: inout ByteBuffer) -> Bool {
        guard let context, failure == nil else { return false }
        let before = buffer.readableBytes
        do throws(FrameCodec.Failure) {
            try codec?.write(fragment, to: &buffer, allocator: context.channel.allocator)
        } catch {
            // The sender is in the middle of a write, so it must not be closed from here.
            context.eventLoop.assumeIsolated().execute {
                self.fail(.closed("the peer connection reached the message limit of its key"))
            }
            return false
        }
        counters.sentToOtherZone(buffer.readableBytes - before)
        return true
    }

    private func send(
        _ message: ByteBuffer, call: UInt32, isReply: Bool, _ written: EventLoopPromise<Void>? = nil
    ) {
        guard var codec, let context, failure == nil else {
            written?.fail(failure ?? .closed("session ended"))
            return
        }
        var buffer = ByteBuffer()
        do throws(FrameCodec.Failure) {
            try codec.write(
                message, call: call, isReply: isReply, to: &buffer,
                allocator: context.channel.allocator)
        } catch {
            written?.fail(PeerFailure.closed("the peer connection reached the message limit of its key"))
            return fail(.closed("the peer connection reached the message limit of its key"))
        }
        self.codec = codec
        touch()
        if crossesZones { counters.sentToOtherZone(buffer.readableBytes) }
        context.writeAndFlush(NIOAny(buffer), promise: written)
    }

    /// Applies backpressure by not reading from a peer that does not read its replies. The dialing side keeps
    /// reading, or the two could deadlock.
    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if case .listener = role {
            context.channel.setOption(.autoRead, value: context.channel.isWritable).whenFailure { _ in }
        }
        context.fireChannelWritabilityChanged()
    }

    private func write(_ bytes: [UInt8]) {
        handshakeBytes += bytes.count
        context?.writeAndFlush(NIOAny(ByteBuffer(bytes: bytes)), promise: nil)
    }

    // MARK: calls

    /// Sends a call. Must run on the event loop. The promise fails if the session ends first.
    func call(
        _ request: PeerRequest, within timeout: CallTimeout, ticket: CallHandle,
        _ promise: EventLoopPromise<PeerReply>
    ) {
        guard !ticket.isCancelled else { return promise.fail(PeerFailure.closed("the request was canceled")) }
        guard failure == nil, codec != nil else {
            return promise.fail(failure ?? .closed("handshake incomplete"))
        }
        let call = takeCallNumber()
        let now = readTime()
        calls[call] = PendingCall(ticket: ticket, promise: promise, begun: now, timeout: timeout)
        silentSince = silentSince ?? now
        scheduleCheck(times.nextCheck(timeout, begun: now), now: now)
        keepIfTunnel(request)
        send(ByteBuffer(bytes: request.encoded), call: call, isReply: false)
    }

    private func keepIfTunnel(_ request: PeerRequest) {
        guard case .exchange(let bytes) = request, DatagramBatch.isBatch(bytes) else { return }
        idleTimeout = SessionLimits.tunnelIdleTimeout
    }

    private func takeCallNumber() -> UInt32 {
        defer { nextCall = nextCall == .max ? 1 : nextCall + 1 }
        return nextCall
    }

    private func readTime() -> GossipTime {
        time.now(at: GossipTime(nanoseconds: NIODeadline.now().uptimeNanoseconds))
    }

    private func scheduleCheck(_ deadline: GossipTime, now: GossipTime) {
        guard let context, let due = time.schedule(deadline, now: now) else { return }
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        callTimer?.cancel()
        callTimer = context.eventLoop.scheduleTask(deadline: .uptimeNanoseconds(due.nanoseconds)) {
            bound.value.checkTimeouts()
        }
    }

    /// A reply may be queued behind others on a slow link, so a call fails only if nothing at all has arrived or its
    /// total timeout has passed. A late reply is discarded.
    private func checkTimeouts() {
        let now = readTime()
        for (call, waiting) in calls where times.deadline(waiting.timeout, begun: waiting.begun) <= now {
            // The factor allows for the session's silence starting slightly after the call's when data arrives.
            // Close the connection: once the link recovered, it would deliver replies that had been requested
            // again in the meantime.
            if let silentSince, now - silentSince >= limits.silenceTimeout * 0.9 { return fail(.timedOut) }
            calls.removeValue(forKey: call)?.promise.fail(PeerFailure.timedOut)
        }
        let pingTime = calls.values.compactMap { times.pingTime($0.timeout, begun: $0.begun) }.min()
        if let pingTime, pingTime <= now {
            times.notePing()
            // Only the arrival of the reply matters, so no call waits for it.
            send(ByteBuffer(bytes: PeerRequest.ping.encoded), call: takeCallNumber(), isReply: false)
        }
        let next = calls.values.map { times.nextCheck($0.timeout, begun: $0.begun) }.min()
        if let next { scheduleCheck(next, now: now) }
    }

    /// Abandons a call; its reply is discarded when it arrives.
    func giveUp(_ ticket: CallHandle) {
        guard let call = calls.first(where: { $0.value.ticket === ticket })?.key,
            let waiting = calls.removeValue(forKey: call)
        else { return }
        waiting.promise.fail(PeerFailure.closed("the request was canceled"))
    }

    var load: Int { calls.count }

    // MARK: the end

    /// Closes the session soon after its current calls finish. It must receive no new calls.
    func retire() {
        idleTimeout = .seconds(1)
        touch()
    }

    private func touch() {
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
