import NIOCore

/// Tracks what a connection is waiting for from its client, and the deadline. It is a pure value: callers
/// pass in the time.
package struct Deadlines {
    package enum Awaited {
        /// The first byte of a request.
        case request
        /// The rest of a request's head.
        case head
        /// The rest of a request's body.
        case body
        /// The client reading some of the pending output.
        case progress
        /// The client closing its side.
        case end
    }

    /// The bytes per second at which a body keeps its deadline from coming closer.
    package static let slowestRate = 2048

    package private(set) var awaited: Awaited?
    private var end = NIODeadline.distantFuture
    /// The pending and the written bytes at the last check of this body.
    private var seen: (waiting: Int, handedOver: Int64)?

    package init() {}

    package mutating func expect(_ awaited: Awaited, from now: NIODeadline, _ timeout: ClientTimeouts) {
        self.awaited = awaited
        end = now + timeout[awaited]
    }

    /// Postpones a body's deadline by the time that `bytes` take on the slowest link. A sender cannot save up time,
    /// so neither a fast start nor a trickle keeps a body in memory.
    package mutating func received(_ bytes: Int, at now: NIODeadline, _ timeout: ClientTimeouts) {
        guard awaited == .body else { return }
        end = min(end + .microseconds(Int64(bytes * 1_000_000 / Self.slowestRate)), now + timeout[.body])
    }

    /// Returns how much of its timeout the client has used up.
    package func lag(at now: NIODeadline, _ timeout: ClientTimeouts) -> TimeAmount {
        awaited.map { now + timeout[$0] - end } ?? .zero
    }

    /// Clears a request's deadline, because each request is timed from its own first byte.
    package mutating func requestReceived() {
        if awaited == .head || awaited == .body { disarm() }
    }

    /// Clears the deadline, because nothing is expected from the client.
    package mutating func disarm() {
        awaited = nil
        end = .distantFuture
    }

    /// Resets progress tracking at the start of a response body.
    package mutating func bodyBegins() {
        disarm()
        seen = nil
    }

    /// Returns whether `look` could change anything. It cannot while a body, such as that of a long poll, has written
    /// nothing since its output was last found empty. Asking the channel is too slow to do for thousands of those.
    package func needsLook(handedOver: Int64?) -> Bool {
        if awaited == .progress { return true }
        guard let handedOver else { return false }
        return seen?.waiting != 0 || seen?.handedOver != handedOver
    }

    /// Checks whether the client is reading its response. A client that reads none of the pending output
    /// times out; a client with no pending output does not.
    /// - Parameters:
    ///   - waiting: The bytes that the socket has not accepted yet.
    ///   - handedOver: The body bytes written so far, or nil if no body is being sent.
    package mutating func look(
        waiting: Int, handedOver: Int64?, at now: NIODeadline, _ timeout: ClientTimeouts
    ) {
        let hasMoved = seen?.waiting != waiting || seen?.handedOver != handedOver ?? 0
        seen = (waiting, handedOver ?? 0)
        if waiting == 0, handedOver != nil {
            // The connection is waiting for the body, not for the client.
            disarm()
        } else if awaited != .progress || hasMoved {
            expect(.progress, from: now, timeout)
        }
    }

    /// Returns the expectation whose deadline has passed, if any.
    package func missed(at now: NIODeadline) -> Awaited? { end <= now ? awaited : nil }
}

/// The client timeouts as NIO `TimeAmount` values.
package struct ClientTimeouts {
    private let request, head, body, progress, end: TimeAmount
    let halfClosed: TimeAmount

    package init(_ timeouts: HTTPServerTimeouts) {
        request = TimeAmount(timeouts.idle)
        head = TimeAmount(timeouts.head)
        body = TimeAmount(timeouts.body)
        progress = TimeAmount(timeouts.writeStall)
        end = TimeAmount(timeouts.linger)
        halfClosed = TimeAmount(timeouts.halfClosed)
    }

    package subscript(awaited: Deadlines.Awaited) -> TimeAmount {
        switch awaited {
        case .request: request
        case .head: head
        case .body: body
        case .progress: progress
        case .end: end
        }
    }
}
