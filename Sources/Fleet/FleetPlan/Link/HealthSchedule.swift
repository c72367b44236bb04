import FleetModel

/// Decides when the node measures its health between reports. All uplinks share the result.
struct HealthSchedule: Sendable {
    struct Measurement: Sendable {
        let value: NodeReport.Health
        let start: ContinuousClock.Instant
    }

    enum Need: Sendable {
        /// An uplink watches for changes.
        case recent
        /// An uplink waits for a new measurement.
        case now
    }

    private(set) var latest: Measurement?
    private var measuringSince: ContinuousClock.Instant?
    private var isOutdated = false

    mutating func markOutdated() { isOutdated = true }

    mutating func record(_ value: NodeReport.Health, measuredAt start: ContinuousClock.Instant) {
        if let latest, latest.start > start { return }
        latest = Measurement(value: value, start: start)
    }

    mutating func finishMeasuring(_ value: NodeReport.Health) {
        if let start = measuringSince.take() { record(value, measuredAt: start) }
    }

    mutating func advance(for needs: [Need], _ step: inout LinkStep) {
        guard measuringSince == nil, !needs.isEmpty else { return }
        if let latest, !needs.contains(.now) {
            // Some problems are found only by measuring, so the registry's changes do not replace the interval.
            let maxAge = isOutdated ? min(step.view.interval, .seconds(1)) : step.view.interval
            guard step.hasReached(latest.start + maxAge) else { return }
        }
        isOutdated = false
        measuringSince = step.now
        step.add(.measureHealth)
    }
}
