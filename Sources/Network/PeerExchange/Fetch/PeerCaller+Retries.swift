package import Gossip
package import Support

extension PeerCaller {
    /// Sends a small request, and retries it for up to 2 s while the member is busy.
    package func callWithRetries(
        _ request: PeerRequest, of node: NodeID, within timeout: CallTimeout, clock: any MonotonicClock
    ) async throws(PeerFailure) -> PeerReply {
        let deadline = clock.now + .seconds(2)
        var backoff = Backoff(initial: .milliseconds(20), maximum: .seconds(2))
        while true {
            let reply = try await call(request, of: node, within: timeout)
            let pause = backoff.next()
            guard case .busy = reply, clock.now + pause < deadline, !Task.isCancelled else { return reply }
            try? await clock.sleep(for: pause)
        }
    }
}
