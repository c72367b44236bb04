import Support
import Synchronization

/// Tells the sender of a request whether the server has accepted a connection, which a response may show much later.
final class ConnectionAttempt: Sendable {
    /// True once the server has accepted a connection, and false if the request has ended without one.
    let isAccepted = OneShot<Bool>()
    private let isBegun = Atomic(false)
    private let onBegin: @Sendable (_ connectTimeout: Duration) -> Void
    private let onAccept: @Sendable () -> Void

    /// Both functions may be called on an event loop, and more than once.
    init(
        onBegin: @escaping @Sendable (_ connectTimeout: Duration) -> Void,
        onAccept: @escaping @Sendable () -> Void
    ) {
        self.onBegin = onBegin
        self.onAccept = onAccept
    }

    /// It stays false with a transport that makes no connection of its own.
    var hasBegun: Bool { isBegun.load(ordering: .relaxed) }

    func begin(timeout: Duration) {
        isBegun.store(true, ordering: .relaxed)
        onBegin(timeout)
    }

    func accept() {
        onAccept()
        isAccepted.fulfil(true)
    }
}
