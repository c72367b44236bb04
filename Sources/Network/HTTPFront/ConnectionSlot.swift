import Synchronization

/// One connection's entry in the `ConnectionCounter`.
package final class ConnectionSlot: Sendable {
    package let verdict: ConnectionCounter.Verdict
    let address: ConnectionCounter.AddressKey?
    /// Set under the counter's lock.
    let isClosed = Atomic(false)
    private let counter: ConnectionCounter

    init(
        verdict: ConnectionCounter.Verdict, address: ConnectionCounter.AddressKey?, counter: ConnectionCounter
    ) {
        self.verdict = verdict
        self.address = address
        self.counter = counter
    }

    /// Takes the connection out of the limits for clients, because an authenticated caller keeps it open for long
    /// polls. An owner has one reserved connection, so its previous one counts as a client's again.
    /// - Returns: False if the connection is closed, or if `HTTPServerLimits.reservedConnections` is reached.
    @discardableResult
    package func reserve(for owner: String) -> Bool { counter.reserve(self, for: owner) }

    var isReserved: Bool { counter.isReserved(self) }

    /// Records that the connection has closed. Later calls do nothing.
    package func release() { counter.leave(self) }
}
