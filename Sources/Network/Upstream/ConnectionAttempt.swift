import Support
import Synchronization

/// Tells the sender of a request whether the server has accepted a connection, which a response may show much later.
final class ConnectionAttempt: Sendable {
    /// True once the server has accepted a connection, and false if the request has ended without one.
    let isAccepted = OneShot<Bool>()
    private let connectTimeout = Mutex<Duration?>(nil)
    private let onAccept: @Sendable () -> Void

    /// - Parameter onAccept: may be called on an event loop, and more than once.
    init(onAccept: @escaping @Sendable () -> Void) { self.onAccept = onAccept }

    /// The transport's timeout for the connection. Nil if the transport makes no connection of its own, or has not begun.
    var timeout: Duration? { connectTimeout.withLock { $0 } }

    func begin(timeout: Duration) { connectTimeout.withLock { $0 = timeout } }

    func accept() {
        onAccept()
        isAccepted.fulfil(true)
    }
}
