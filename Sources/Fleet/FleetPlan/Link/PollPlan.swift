import FleetModel

/// One long poll.
package struct Poll: Sendable, Equatable {
    package enum Ending: Sendable, Equatable {
        case answered(PollResult)
        /// A heartbeat did not arrive.
        case silent
        /// Something on the way has refused the request with a client error.
        case refused(isUnknownPath: Bool)
        /// The connection or the response has failed, before or after the response's head.
        case broken(hasHead: Bool)
    }

    package let timing: PollRequest.Timing
    /// Whether the request needs credentials and a user agent, which only a proxy may ask for.
    package let needsHeaders: Bool
    /// The new ticket, with the timing and the neighbors that the parent has from the previous poll.
    fileprivate let known: PollRequest
    fileprivate let start: ContinuousClock.Instant

    /// Returns the request, without the fields that have not changed.
    /// - Parameter neighbors: the processes that this node polls for.
    package func request(for neighbors: [UInt32]) -> PollRequest {
        var request = PollRequest(ticket: known.ticket)
        if timing != known.timing { request.timing = timing }
        if neighbors != (known.neighbors ?? []) { request.neighbors = neighbors }
        return request
    }
}

/// Chains the long polls to one parent, and learns from those that fail.
struct PollPlan: Sendable {
    private var tuner = PollTuner()
    private var next: PollRequest?
    private var needsHeaders = false
    /// Whether the last poll has got a response that an ingress without a backend would send too.
    private var wasPathUnknown = false
    /// The consecutive polls that ended at once, as behind a load balancer that spreads them over several nodes.
    private var refusals = 0

    /// Whether the node should report at every interval instead of polling again at once.
    var isRefused: Bool { refusals > 1 }

    mutating func begin(_ session: PollSession) { next = PollRequest(ticket: session.ticket) }

    /// Notes that a report has failed too, so the last refusal says nothing about polls.
    mutating func noteOutage() { wasPathUnknown = false }

    /// Returns nil without a ticket.
    mutating func start(lasting duration: Duration, _ step: LinkStep) -> Poll? {
        guard let known = next.take() else { return nil }
        let view = step.view
        let timing = tuner.timing(
            lasting: duration, isMetered: view.isMetered, isLocal: view.isClientNode, at: step.now)
        return Poll(timing: timing, needsHeaders: needsHeaders, known: known, start: step.now)
    }

    /// - Returns: whether nothing has changed, and another poll can follow.
    mutating func finish(
        _ poll: Poll, _ ending: Poll.Ending, neighbors: [UInt32], at now: ContinuousClock.Instant
    ) -> Bool {
        let elapsed = now - poll.start
        let timing = poll.timing
        let isRepeated = exchange(&wasPathUnknown, with: ending == .refused(isUnknownPath: true))
        switch ending {
        case .answered(.unchanged(let ticket)) where elapsed > timing.duration / 2:
            next = PollRequest(ticket: ticket)
            next?.timing = timing
            next?.neighbors = neighbors
            tuner.completed(timing)
            refusals = 0
            return true
        case .answered(.report):
            if elapsed > timing.duration * 0.9 { tuner.completed(timing) }
            refusals = 0
            return false
        case .answered:
            break
        case .silent:
            tuner.failed(timing, .silent, at: now)
        case .refused(let isUnknownPath):
            if !isUnknownPath || isRepeated { needsHeaders = true }
        case .broken(let hasHead):
            tuner.failed(timing, hasHead ? .expired(after: elapsed) : .closed(after: elapsed), at: now)
        }
        let hasEndedAtOnce = elapsed < min(timing.heartbeat, .seconds(2))
        refusals = hasEndedAtOnce ? refusals + 1 : 0
        return false
    }
}
