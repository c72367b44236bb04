import NIOCore

/// The claims of one connection on the server's `InputBudget`.
struct InputClaims {
    var granted: [InputBudget.Claim] = []
    /// The claim that the connection waits for, and the bytes that it may then read.
    var awaited: (claim: InputBudget.Claim, bytes: Int)?
}

/// Charges a connection's input to the server's `InputBudget`.
extension HTTPConnection {
    /// How far a sender may fall behind its deadline's pace while others wait for its memory.
    private static let contendedLag = TimeAmount.seconds(10)
    /// The bytes that a read which was already under way can add: a TLS record, and the read itself.
    private static let largestOvershoot = 32 << 10

    /// Claims the rest of the current request if the connection needs more input and may not read it.
    func claimRest() {
        guard reader.excess >= 0, claims?.awaited == nil else { return }
        claim(reader.excess + reader.largestRest)
    }

    /// Claims the input that has arrived although reading is paused. The channel drains the socket when the client
    /// closes its side.
    /// - Returns: False if there is no room for it.
    func claimUnrequestedInput() -> Bool {
        guard reader.excess > Self.largestOvershoot else { return true }
        return claims?.awaited == nil && claim(2 * reader.excess)
    }

    /// - Returns: Whether the claim was granted at once.
    @discardableResult
    private func claim(_ bytes: Int) -> Bool {
        let (bound, eventLoop) = (NIOLoopBound(self, eventLoop: loop.eventLoop), loop.eventLoop)
        let (claim, isGranted) = serverContext.budget.claim(bytes, for: sender) { claim in
            eventLoop.execute { bound.value.resume(with: claim) }
        }
        claims = claims ?? InputClaims()
        if isGranted {
            claims?.granted.append(claim)
            reader.claimed += bytes
        } else {
            claims?.awaited = (claim, bytes)
        }
        return isGranted
    }

    private func resume(with claim: InputBudget.Claim) {
        guard let awaited = claims?.awaited, awaited.claim === claim else { return }
        claims?.awaited = nil
        claims?.granted.append(claim)
        reader.claimed += awaited.bytes
        // The wait was not the sender's fault.
        if let part = deadlines.awaited, part == .head || part == .body { expect(part) }
        regulateReading()
    }

    func releaseClaims() {
        guard let released = claims.take() else { return }
        reader.claimed = 0
        if let awaited = released.awaited { serverContext.budget.release(awaited.claim) }
        for claim in released.granted { serverContext.budget.release(claim) }
    }

    /// The client behind a trusted proxy, once the head has named it, or else the address of the connection.
    private var sender: InputBudget.Address {
        var request = reader.partialRequest
        if case .answering(let exchange, _) = state { request = exchange.request }
        request?.remoteAddress = address
        let client = request.flatMap { serverContext.responder.value.forwardedClient(of: $0) } ?? address
        return client.flatMap(ConnectionCounter.AddressKey.init)
    }

    /// Returns the part of the request that is overdue because its sender has stalled while others wait.
    func partHoldingUpOthers(at now: NIODeadline) -> Deadlines.Awaited? {
        guard let claim = claims?.granted.last, let part = deadlines.awaited, part == .head || part == .body,
            deadlines.lag(at: now, serverContext.timeout) > Self.contendedLag,
            serverContext.budget.isWanted(claim)
        else { return nil }
        return part
    }

    /// Returns the rejection of a request whose `part` is overdue.
    func rejection(ofOverdue part: String) -> RequestRejection {
        claims?.awaited == nil
            ? RequestRejection(408, .timeout, "Timed out reading the request \(part).")
            : RequestRejection(
                503, .timeout, "Too many large requests are arriving: try again in a few seconds.")
    }
}
