import FleetProblems
import Problems
import Support

/// Classifies the failed reports to one uplink, and decides when to try again.
struct UplinkRetries: Sendable {
    /// The outcome of the last report. Nil until there is one.
    private(set) var contact: LinkStatus.Contact?
    private(set) var problem: Problem?
    private let uplink: Uplink
    private var hasReplied = false
    private var outages = 0
    private var refusals = 0
    /// When the uplink began to answer every report with `.unknownPath`.
    private var unknownSince: ContinuousClock.Instant?

    init(_ uplink: Uplink) { self.uplink = uplink }

    func isOutage(_ failure: UplinkFailure, in view: LinkView) -> Bool {
        switch failure {
        case .unreachable: true
        // A regional parent can go back to a release that passes no sealed requests on.
        case .unknownPath where uplink.isSealed: false
        // If the uplink is known to take reports, the response is from an ingress in front of it.
        case .unknownPath: hasReplied || (view.isEnrolled && uplink.upstream != nil)
        case .unauthorized, .forbidden, .invalid: false
        }
    }

    mutating func noteReply() { hasReplied = true }

    mutating func recordSuccess() {
        contact = .accepted
        problem = nil
        outages = 0
        refusals = 0
        unknownSince = nil
    }

    /// - Returns: the delay before the next report.
    mutating func record(_ failure: UplinkFailure, _ step: inout LinkStep) -> Duration {
        updateProblem(for: failure, step)
        let interval = step.view.interval
        let first = min(interval, .seconds(1))
        if isOutage(failure, in: step.view) {
            contact = .unreachable(failure.reason)
            defer { outages += 1 }
            let backoff = Backoff(initial: first, maximum: Self.longestOutageDelay(in: step.view))
            // The jitter spreads a fleet after a restart of the head office.
            return backoff.delay(doublings: outages) * (0.75 + step.random / 4)
        }
        defer { refusals += 1 }
        if case .unknownPath = failure {
            contact = .unsupported
            // The site lacks its settings until it notices that its regional parent has been upgraded.
            let longest = interval * (uplink.isSealed ? 4 : 20)
            return Backoff(initial: first, maximum: longest).delay(doublings: refusals)
        }
        recordRefusal(failure.reason, &step)
        guard case .invalid = failure else { return interval }
        return Backoff(initial: first, maximum: interval).delay(doublings: refusals)
    }

    /// The delay stays short while a rollout waits for the link.
    private static func longestOutageDelay(in view: LinkView) -> Duration {
        let isRolloutWaiting = view.entries.values.contains {
            $0.isInProgress || $0.progress.state == .failed
        }
        return isRolloutWaiting ? min(view.interval, .seconds(10)) : min(view.interval * 2, .seconds(300))
    }

    private mutating func recordRefusal(_ reason: String, _ step: inout LinkStep) {
        defer { contact = .refused(reason) }
        if case .refused = contact { return }
        // A parent's refusal is logged as a problem.
        if uplink.upstream == nil {
            step.add(.log(.warning, "the head office refuses this node's reports: \(reason)"))
        }
    }

    private mutating func updateProblem(for failure: UplinkFailure, _ step: LinkStep) {
        problem = nil
        let earlier = unknownSince.take()
        guard let parent = uplink.upstream?.name else { return }
        switch failure {
        case .unreachable:
            break
        case .unauthorized where step.view.isClientNode:
            // The download of the profile follows, and finds the cause.
            break
        case .unauthorized(let reason):
            problem = Problem(.parentRefusesLogin, subject: parent, ["reason": reason])
        case .forbidden(let reason):
            problem = Problem(.parentRefusesReports, subject: parent, ["reason": reason])
        case .invalid(let reason):
            problem = Problem(.reportsNotRouted, subject: parent, ["reason": reason])
        case .unknownPath where uplink.isSealed:
            // The node reports to the parent itself instead, and the head office shows what that lacks.
            break
        case .unknownPath(let reason):
            let since = earlier ?? step.now
            unknownSince = since
            // An ingress has no backend for a while whenever the head office restarts.
            guard step.now - since >= min(step.view.interval * 4, .seconds(120)) else { return }
            if isOutage(failure, in: step.view) {
                problem = Problem(.reportsNotRouted, subject: parent, ["reason": reason])
            } else {
                problem = Problem(.parentTakesNoReports, subject: parent, ["reason": reason])
            }
        }
    }
}
