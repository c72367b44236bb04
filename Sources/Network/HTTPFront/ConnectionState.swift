/// The state of a client connection and its valid transitions.
enum ConnectionState {
    /// Between requests, or reading one.
    case reading
    /// The responder's task is producing the response.
    indirect case answering(Exchange, Task<Void, Never>)
    case sending(BodySender)
    /// The last response is being sent; the connection closes afterwards.
    case finishing(lingers: Bool)
    /// Everything has been sent, and further input is read and discarded. A closed socket would reply to that
    /// input with a reset, which would discard the unread rest of the response.
    case lingering
    case closed

    /// Enters `answering` because the responder works asynchronously.
    mutating func answer(_ exchange: consuming Exchange, by task: Task<Void, Never>) {
        guard case .reading = self else {
            preconditionFailure("a request is answered after the one before it")
        }
        self = .answering(exchange, task)
    }

    /// Returns to `reading` because the responder has finished.
    /// - Returns: The exchange that was answered, or nil if the client has disconnected.
    mutating func answered() -> Exchange? {
        guard case .answering(let exchange, _) = self else { return nil }
        self = .reading
        return exchange
    }

    mutating func send(_ sender: BodySender) {
        guard case .reading = self else { preconditionFailure("a body is sent behind the one before it") }
        self = .sending(sender)
    }

    /// Returns to `reading` because the body has been sent completely.
    mutating func sent() {
        guard case .sending = self else { preconditionFailure("only a body on its way can end") }
        self = .reading
    }

    /// Enters `finishing`. Nothing more will be written.
    mutating func finish(lingers: Bool) {
        switch self {
        case .reading, .sending: self = .finishing(lingers: lingers)
        case .answering, .finishing, .lingering, .closed:
            preconditionFailure("a connection finishes once, and behind its answers")
        }
    }

    mutating func linger() {
        guard case .finishing = self else {
            preconditionFailure("a connection lingers behind its last answer")
        }
        self = .lingering
    }

    /// - Returns: The previous state, or nil if the connection was already closed.
    mutating func close() -> ConnectionState? {
        if case .closed = self { return nil }
        defer { self = .closed }
        return self
    }
}
