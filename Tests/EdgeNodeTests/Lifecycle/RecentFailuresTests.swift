import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeRuntime

@Suite struct RecentFailuresTests {
    @Test func aFailureCountsForAMinute() {
        let failures = RecentFailures()
        let start = ContinuousClock.now
        let steps = [
            (second: 0, count: 0, isRecent: false), (1, 1, true), (60, 1, true), (61, 1, false),
            (70, 0, false),
            (80, 1, true),
        ]
        for (second, count, isRecent) in steps {
            let now = start + .seconds(second)
            #expect(failures.update(count: count, of: "quay.io", at: now) == isRecent, "at \(second) s")
            #expect(!failures.update(count: 0, of: "ghcr.io", at: now))
        }
    }
}
