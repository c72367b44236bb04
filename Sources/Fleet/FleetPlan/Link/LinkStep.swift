/// What `LinkPlan` has decided in response to one event.
package struct LinkStep: Sendable {
    /// To be started in this order.
    package private(set) var actions: [LinkAction] = []
    /// When the plan needs a `.tick` at the latest.
    package private(set) var deadline: ContinuousClock.Instant?

    let view: LinkView
    let now: ContinuousClock.Instant
    /// From 0 to 1.
    let random: Double

    init(view: LinkView, now: ContinuousClock.Instant, random: Double) {
        self.view = view
        self.now = now
        self.random = random
    }

    mutating func add(_ action: LinkAction) { actions.append(action) }

    /// Returns whether a time has come. If it has not, the plan gets a tick at that time.
    mutating func hasReached(_ time: ContinuousClock.Instant) -> Bool {
        if time <= now { return true }
        deadline = min(deadline ?? time, time)
        return false
    }
}
