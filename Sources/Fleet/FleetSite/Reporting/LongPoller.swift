import FleetModel
import FleetPlan
import NIOCore
import Support
import Upstream

/// Sends the long polls to one parent.
struct LongPoller: Sendable {
    enum Outcome: Sendable {
        case unchanged
        /// The parent asks for a report.
        case report
        /// The poll did not keep the node online.
        case failed
    }

    /// The consecutive polls that ended at once, as behind a load balancer that spreads them over several nodes.
    private(set) var refusals = 0
    private var tuner = PollTuner()
    private var request: PollRequest?
    /// Whether something on the way refuses requests without credentials or a user agent.
    private var needsHeaders = false

    mutating func begin(_ session: PollSession) { request = PollRequest(ticket: session.ticket) }

    /// - Parameter neighbors: the processes that this node polls for.
    mutating func poll(
        _ parent: Upstream, lasting duration: Duration, for neighbors: [UInt32],
        _ environment: FleetEnvironment
    ) async -> Outcome {
        guard let previous = request.take() else { return .failed }
        let clock = environment.clock
        let timing = tuner.timing(lasting: duration, isMetered: environment.isMetered, at: clock.now)
        var next = previous
        next.timing = timing == previous.timing ? nil : timing
        next.neighbors = neighbors == previous.neighbors ?? [] ? nil : neighbors
        let start = clock.now
        var hasHead = false
        var result: PollResult?
        do {
            let response = try await environment.transport.get(message(next, timing, to: parent))
            defer { response.body.cancel() }
            hasHead = true
            var body: [UInt8] = []
            while let part = try await response.body.next() {
                body += part.readableBytesView
            }
            result = try PollResult(parsing: body)
        } catch {
            if Task.isCancelled { return .failed }
            switch error as? UpstreamFailure {
            case .timeout(_, let phase, _) where phase != .connecting:
                tuner.failed(timing, .silent, at: clock.now)
            case .refused(let refusal) where refusal.status < 500 && refusal.status != 408:
                needsHeaders = true
            default:
                let time = clock.now - start
                tuner.failed(timing, hasHead ? .expired(after: time) : .closed(after: time), at: clock.now)
            }
        }
        switch result {
        case .unchanged(let ticket) where clock.now - start > timing.duration / 2:
            request = PollRequest(ticket: ticket)
            request?.timing = timing
            request?.neighbors = neighbors
            tuner.completed(timing)
            refusals = 0
            return .unchanged
        case .report:
            if clock.now - start > timing.duration * 0.9 { tuner.completed(timing) }
            refusals = 0
            return .report
        default:
            refusals = clock.now - start < min(timing.heartbeat, .seconds(2)) ? refusals + 1 : 0
            return .failed
        }
    }

    private func message(_ poll: PollRequest, _ timing: PollRequest.Timing, to parent: Upstream)
        -> UpstreamRequest
    {
        var message = UpstreamRequest(
            Uplink.url(of: parent, path: PollRequest.path, query: poll.query),
            limit: Int64(timing.count + PollResult.length),
            authorization: needsHeaders ? .configured : .none)
        message.timeout = timing.heartbeat + PollTuner.grace
        message.longPoll = message.timeout
        return message
    }
}
