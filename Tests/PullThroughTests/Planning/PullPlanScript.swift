import PullThrough
import Support
import Testing
import Upstream

/// An event, and the step that follows it.
struct PullPlanLine {
    let event: SteppedPlan.Outcome
    let step: SteppedPlan.Step
    var isWanted = true
    /// Since the line before.
    var after = Duration.zero

    init(
        _ event: SteppedPlan.Outcome, _ step: SteppedPlan.Step, isWanted: Bool = true, after: Duration = .zero
    ) {
        (self.event, self.step, self.isWanted, self.after) = (event, step, isWanted, after)
    }
}

/// For suites that tell in lines what a plan does: what happens on the left, what follows on the right.
protocol PullPlanScript {}

extension PullPlanScript {
    static var mebi: Int64 { 1 << 20 }
    static var cut: UpstreamFailure { .cutShort(upstream: "a", received: 1, expected: 9) }

    static var module: PullPlan.Body { PullPlan.Body() }
    static var layer: PullPlan.Body { with(module) { $0.isDigestNamed = true } }

    static func with(
        _ body: PullPlan.Body, _ change: (inout PullPlan.Body) -> Void
    ) -> PullPlan.Body {
        var body = body
        change(&body)
        return body
    }

    static func nodes(_ body: PullPlan.Body) -> PullPlan.Body { with(body) { $0.asksPeers = true } }

    static func refused(_ status: Int) -> UpstreamFailure {
        .refused(UpstreamErrorResponse(upstream: "a", status: status))
    }

    static func digest(_ text: String) -> Digest { Digest(of: Array(text.utf8)) }

    /// Plays the lines and returns the plan as it is behind them.
    @discardableResult
    func play(
        _ body: PullPlan.Body, pauses: [Duration] = [], _ lines: [PullPlanLine],
        location: SourceLocation = #_sourceLocation
    ) -> SteppedPlan {
        var policy = TransferPolicy()
        policy.retryPauses = pauses
        var plan = SteppedPlan(body, policy: policy)
        for (number, line) in lines.enumerated() {
            let step = plan.next(line.event, isWanted: line.isWanted, after: line.after)
            #expect(step == line.step, "line \(number + 1)", sourceLocation: location)
            guard step == line.step else { break }
        }
        return plan
    }

    /// A body of 1000 MiB of which the first byte has been read.
    func reading(_ validator: String? = nil) -> [PullPlanLine] {
        let size = 1000 * Self.mebi
        return [
            PullPlanLine(.start(), .ask(.init(0))),
            PullPlanLine(.answered(total: size, validator: validator), .begin(size: size)),
            PullPlanLine(.done, .read(0..<size)), PullPlanLine(.received(end: 1), .read(1..<size)),
        ]
    }
}
