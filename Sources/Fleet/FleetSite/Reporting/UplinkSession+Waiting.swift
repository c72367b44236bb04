import FleetModel
import FleetPlan
import Support
import Upstream

/// The time between two reports.
extension UplinkSession {
    /// Returns when the node has to report again.
    mutating func waitForReason() async {
        guard let reply else { return }
        let reported = clock.now
        // Without a poll, the connection is free for the new revision, and for the report of its result.
        if !reply.offers.isEmpty {
            if await hasUrgentChange(within: min(ReportSchedule.shortestPause, interval)) { return }
            if await isDue(isConnected: true) { return }
        }
        guard case .parent(let parent) = uplink, reply.session != nil else {
            return await wait(until: reported + interval)
        }
        if let configuration = coveringConfiguration { return await standBy(during: configuration) }
        if isSpokenFor { return await relyOnNeighbor(since: reported) }
        await poll(parent)
        // A parent that keeps refusing tickets gets regular reports.
        if poller.refusals > 1 {
            publish(nil)
            await wait(until: reported + interval)
        }
    }

    private func wait(until deadline: ContinuousClock.Instant) async {
        var schedule = schedule
        while clock.now < deadline {
            let pause = min(
                schedule.nextPause(await reporter.entries, interval: interval), deadline - clock.now)
            if await hasUrgentChange(within: pause) { return }
            let (entries, health) = (await reporter.entries, await reporter.health())
            if schedule.isDue(entries, health, interval: interval, isConnected: true, at: clock.now) {
                return
            }
        }
    }

    private mutating func poll(_ parent: Upstream) async {
        publish(.polling)
        repeat {
            let pause = schedule.nextPause(await reporter.entries, interval: interval)
            let neighbors = uplink.parentURL.map(reporter.neighborhood.nameListeners) ?? []
            let polled = await withTaskGroup(of: (LongPoller, LongPoller.Outcome)?.self) { [self] group in
                group.addTask {
                    var poller = self.poller
                    let outcome = await poller.poll(parent, lasting: pause, for: neighbors, self.environment)
                    return (poller, outcome)
                }
                group.addTask {
                    _ = await self.hasUrgentChange(within: nil) {
                        self.isSpokenFor || self.coveringConfiguration != nil
                    }
                    return nil
                }
                defer { group.cancelAll() }
                return await group.next() ?? nil
            }
            guard let (next, outcome) = polled else { return }
            poller = next
            guard outcome == .unchanged else {
                if reply?.session?.isRenewable == true { reportsSinceChange = 0 }
                return
            }
        } while await !isDue(isConnected: true)
    }

    // MARK: neighbors

    private var speaker: Neighborhood.Speaker? { uplink.parentURL.flatMap(reporter.neighborhood.speaker) }

    /// Whether a neighbor polls this parent, and has had the same reply.
    var isSpokenFor: Bool {
        guard let session = reply?.session, session.isRenewable else { return false }
        return speaker?.state == session.state
    }

    /// Returns when the neighbor has news or stops polling, or if it has not named this node in time.
    private mutating func relyOnNeighbor(since reported: ContinuousClock.Instant) async {
        publish(.shared)
        let limit =
            PollTuner.longestPoll(interval: interval) + max(.seconds(1), min(interval / 6, .seconds(30)))
        repeat {
            let pause = schedule.nextPause(await reporter.entries, interval: interval)
            let hasChanged = await hasUrgentChange(within: pause) { [self] in
                !isSpokenFor || clock.now - max(reported, speaker?.named ?? reported) > limit
            }
            if hasChanged {
                if !isSpokenFor { reportsSinceChange = 0 }
                return
            }
        } while await !isDue(isConnected: false)
    }

    // MARK: head office replicas

    /// If an earlier parent passes this node's reports and polls on to this one: the version of their configurations.
    private var coveringConfiguration: UInt64? {
        guard let own = uplink.parentURL, reply?.session?.isReplicated == true, environment.profileHash != nil
        else { return nil }
        let (covering, parents) = (reporter.replicating.value, environment.parents.map(\.base.description))
        let earlier = parents.prefix { $0 != own }.lazy.compactMap { covering[$0] }.first
        // The nodes of one head office have the same version.
        return earlier == reply?.session?.configuration ? earlier : nil
    }

    /// Sends nothing while another parent stands in, apart from a rare report that shows that this one is reachable.
    private func standBy(during configuration: UInt64) async {
        publish(nil)
        let end = clock.now + interval * 2880
        while !Task.isCancelled, clock.now < end, coveringConfiguration == configuration,
            reporter.requests.value == requests
        {
            await reporter.waitForEvent(after: reporter.events.value, within: .seconds(1))
        }
    }

    // MARK: changes

    private mutating func isDue(isConnected: Bool) async -> Bool {
        let (entries, health) = (await reporter.entries, await reporter.health())
        return Task.isCancelled || returned.values.contains { $0 <= clock.now }
            || schedule.isDue(entries, health, interval: interval, isConnected: isConnected, at: clock.now)
    }

    /// Waits for a change that has to be reported at once, for the condition, or for the task's cancellation.
    /// - Returns: false after the timeout.
    private func hasUrgentChange(within timeout: Duration?, or condition: @Sendable () -> Bool = { false })
        async -> Bool
    {
        let deadline = timeout.map { clock.now + $0 }
        let offset = clock.offset
        while !Task.isCancelled {
            let seen = reporter.events.value
            let (entries, health) = (await reporter.entries, await reporter.health(maxAge: interval))
            if condition() || reporter.requests.value != requests || schedule.isUrgent(entries, health)
                || environment.node.keeper.namesInUse.value != keptNames || reporter.isRelay != wasRelay
                || abs(clock.offset - offset) > 60
            {
                return true
            }
            let left = deadline.map { $0 - clock.now } ?? .seconds(1)
            guard left > .zero else { return false }
            await reporter.repeatProfileOffer()
            await reporter.waitForEvent(after: seen, within: min(left, interval, .seconds(1)))
        }
        return true
    }
}
