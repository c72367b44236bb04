import Support
import Synchronization

/// Tells the sender of a request whether the server has accepted a connection, which a response may show much later.
package final class ConnectionAttempt: Sendable {
    enum Step {
        /// It may occur more than once.
        case began(connectTimeout: Duration)
        case accepted(isNew: Bool)
    }

    /// True once the server has accepted a connection, and false if the request has ended without one.
    let isAccepted = OneShot<Bool>()
    private let isBegun = Atomic(false)
    private let observer = Mutex<(@Sendable (Step) -> Void)?>(nil)

    /// It stays false with a transport that makes no connection of its own.
    var hasBegun: Bool { isBegun.load(ordering: .relaxed) }

    /// The observer may be called on an event loop.
    func observe(_ observer: @escaping @Sendable (Step) -> Void) { self.observer.withLock { $0 = observer } }

    package func begin(timeout: Duration) {
        isBegun.store(true, ordering: .relaxed)
        observer.withLock { $0 }?(.began(connectTimeout: timeout))
    }

    /// - Parameter isNew: false if the server has acknowledged the request on a pooled connection.
    package func accept(isNew: Bool = false) {
        if isAccepted.fulfil(true) { observer.withLock { $0 }?(.accepted(isNew: isNew)) }
    }
}
