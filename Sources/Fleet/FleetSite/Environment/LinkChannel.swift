import FleetPlan
import Support

/// Connects the rest of the node to `LinkDriver`: events go in, and the status comes out.
package final class LinkChannel: Sendable {
    struct Message: Sendable {
        let event: LinkEvent
        /// Identifies the operation whose result the event is.
        var operation: Int?
    }

    /// Only the driver changes it.
    let status = Watched(LinkStatus())
    private let messages = Watched<[Message]>([])

    package init() {}

    package func send(_ event: LinkEvent) { send(Message(event: event)) }

    func send(_ message: Message) { messages.update { $0.append(message) } }

    /// Has the plan look at the node again.
    func wake() {
        messages.update { if $0.isEmpty { $0.append(Message(event: .tick)) } }
    }

    /// Returns the pending messages, or a tick after the timeout.
    /// - Throws: `CancellationError`.
    func receive(within timeout: Duration, clock: any MonotonicClock) async throws -> [Message] {
        try await messages.wait(within: timeout, clock: clock) { !$0.isEmpty }
        try Task.checkCancellation()
        let pending = messages.update { exchange(&$0, with: []) }
        return pending.isEmpty ? [Message(event: .tick)] : pending
    }
}
