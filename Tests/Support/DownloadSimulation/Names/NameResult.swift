/// The outcome of one pull of a name, and the promises of docs/reference/registries.md, "Slow and silent registries".
struct NameResult: Sendable {
    enum Answer: Sendable, Equatable {
        /// The version that the upstream has confirmed.
        case current(Int)
        case cached
        case refusal
        case error
    }

    let span: ClosedRange<Double>
    let answer: Answer
    let wasCached: Bool
    let processStart: Double
    let longestConnection: Double

    private var duration: Double { span.upperBound - span.lowerBound }

    /// Returns the promise that this pull has broken.
    func violation(in scenario: NameScenario, beside others: [NameResult]) -> String? {
        let phase = scenario.phase(at: span.lowerBound)
        return brokenPromise(in: scenario, during: phase, beside: others).map {
            "the pull at \(span.lowerBound) s (\(phase.condition)) got \(answer) after \(duration) s, but \($0)"
        }
    }

    private func brokenPromise(
        in scenario: NameScenario, during phase: NameScenario.Phase, beside others: [NameResult]
    ) -> String? {
        guard wasCached else { return nil }
        if duration > 15.01 { return "the limit is 15 s" }
        if answer == .error { return "the name is cached" }
        if case .current(let version) = answer, !scenario.isBranch,
            version < scenario.version(at: span.lowerBound)
        {
            return "the tag had moved"
        }
        // The rest applies to a pull that has met one condition.
        guard span.upperBound < phase.span.upperBound else { return nil }
        // A probe finds the end of an outage, and a branch shares a pending request.
        let recoveryTime = 3 + scenario.connectTime + scenario.roundTrip + phase.condition.probeDelay
        let isRecovered = span.lowerBound - phase.span.lowerBound > max(recoveryTime, 5)
        switch phase.condition {
        case .healthy, .busy: return isRecovered && answer == .cached ? "the upstream answers in time" : nil
        case .refusing: return isRecovered && answer != .refusal ? "the upstream refuses" : nil
        case .quotaUsedUp, .stuck: return nil
        case .blackHole, .hanging, .closedPort, .badGateway:
            return lateness(in: scenario, during: phase, beside: others)
        }
    }

    private func lateness(
        in scenario: NameScenario, during phase: NameScenario.Phase, beside others: [NameResult]
    )
        -> String?
    {
        let isSilent = phase.condition == .blackHole || phase.condition == .hanging
        let isKnown = others.contains { other in
            other.processStart == processStart && other.answer == .cached && other.duration > 0
                && other.span.lowerBound > phase.span.lowerBound + 15
                && (span.lowerBound - 100..<span.lowerBound).contains(other.span.upperBound)
        }
        if isSilent, isKnown, duration > 0.01 { return "the silence was known" }
        // A late response from before the outage is a sign of life, and a server that was slow gets more time.
        guard phase.condition != .hanging, span.lowerBound - phase.span.lowerBound > 15 else { return nil }
        var limit = max(2.5, 2 * longestConnection)
        if phase.condition != .blackHole { limit = 1 + scenario.connectTime + scenario.roundTrip }
        return duration > limit + 0.01 ? "the limit is \(limit) s" : nil
    }
}

extension NameScenario.Condition {
    fileprivate var probeDelay: Double { if case .busy(let delay) = self { delay } else { 0 } }
}
