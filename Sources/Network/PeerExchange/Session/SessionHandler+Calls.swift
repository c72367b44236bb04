internal import Gossip
internal import NIOCore

/// Sends the calls of the dialing side, and times them out.
extension SessionHandler {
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
        let expected = if case .bytes(_, _, let range) = request { range.count } else { 0 }
        calls[call] = PendingCall(
            ticket: ticket, promise: promise, begun: now, timeout: timeout, expected: expected)
        silentSince = silentSince ?? now
        scheduleCheck(times.nextCheck(timeout, begun: now), now: now)
        keepIfTunnel(request)
        send(SessionMessage(request.encoded, call: call, isReply: false))
    }

    func keepIfTunnel(_ request: PeerRequest) {
        guard case .exchange(let bytes) = request, DatagramBatch.isBatch(bytes) else { return }
        idleTimeout = SessionLimits.tunnelIdleTimeout
    }

    private func takeCallNumber() -> UInt32 {
        defer { nextCall = nextCall == .max ? 1 : nextCall + 1 }
        return nextCall
    }

    func readTime() -> GossipTime {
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
            send(SessionMessage(PeerRequest.ping.encoded, call: takeCallNumber(), isReply: false))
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
}
