/// Allows the server to reuse a response for an identical request without calling the responder.
///
/// Requests are identical if they have the same bytes, carry no credentials, and agree in whether they came
/// over TLS and over loopback. The response may depend only on those properties, on state that `use` checks,
/// and on state that may be half a second stale. Whatever depends on the client's address must be checked by `use`.
package protocol ResponseReuse: Sendable {
    /// Whether the response depends on no state that could become stale. It is then reused for as long as
    /// `use` returns true.
    var isLasting: Bool { get }

    /// Checks that the response is still valid and writes the audit log entries that the responder would have
    /// written. Called on the event loop before each reuse.
    /// - Returns: False if the responder must be called.
    func use(for client: String?) -> Bool

    /// Records `uses` as the responder would have. Called on the event loop within a few seconds of the uses.
    func count(uses: Int)

    /// Returns what the responder would have set as `Response.delivery`. Called on the event loop after `use`.
    func delivery(to client: String) -> (any DeliveryObserver)?
}

extension ResponseReuse {
    package func delivery(to client: String) -> (any DeliveryObserver)? { nil }
}
