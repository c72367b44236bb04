import Support
import Upstream

/// Waits for upstream while it shows signs of life, on behalf of a client that could be served without it.
extension NamePuller {
    /// Most responses arrive within this time, and need no task that watches their upstream.
    private static let watchDelay = Duration.milliseconds(250)

    /// Returns upstream's reply, or a timeout if it falls silent or exceeds `Settings.timeout`. A later reply is cached
    /// for the next request.
    func askPatiently(_ resource: some NamedResource, urgency: Urgency) async -> Reply {
        let start = clock.now
        if let reply = await wait(
            for: begin(resource, urgency: urgency), to: resource, within: settings.timeout)
        {
            return reply
        }
        let late = UpstreamFailure.timeout(
            upstream: resource.upstream, phase: .waiting, after: clock.now - start)
        return Reply(result: .failure(Task.isCancelled ? .cancelled : .upstream(late)), requester: .anonymous)
    }

    /// Starts a request that outlasts its client.
    @discardableResult
    func begin(_ resource: some NamedResource, urgency: Urgency = .usual) -> OneShot<Reply> {
        let reply = OneShot<Reply>()
        RequestChain.detached { reply.fulfil(await self.ask(resource, urgency: urgency)) }
        return reply
    }

    /// Returns nil if upstream falls silent, `limit` passes or the task is cancelled first.
    func wait(for reply: OneShot<Reply>, to resource: some NamedResource, within limit: Duration?) async
        -> Reply?
    {
        let start = clock.now
        let watchStart = start + min(Self.watchDelay, limit ?? Self.watchDelay)
        if let reply = try? await reply.value(until: watchStart, clock: clock) { return reply }
        await withTaskGroup { group in
            group.addTask { _ = try? await reply.value() }
            group.addTask { try? await self.waitForSilence(of: resource, since: start) }
            if let limit {
                group.addTask { try? await self.clock.sleep(until: start + limit, tolerance: nil) }
            }
            await group.next()
            group.cancelAll()
        }
        return reply.current
    }

    /// Tells the neighbors about a new silence.
    private func waitForSilence(of resource: some NamedResource, since start: ContinuousClock.Instant)
        async throws
    {
        let wasSilent = resource.isSilent
        try await resource.waitForSilence(since: start)
        if !wasSilent, resource.isSilent {
            coordinator.outages.announce(resource.upstream, to: coordinator.peers)
        }
    }
}
