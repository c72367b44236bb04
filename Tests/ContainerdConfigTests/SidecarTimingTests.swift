import Testing

@testable import ContainerdConfig

struct SidecarTimingTests {
    private let start = ContinuousClock.now

    /// Each character is the snapshot of one second.
    @Test(arguments: [
        ("aaaaa", false, [1]),
        ("aabbb", false, [1, 3]),
        ("aabcc", false, [1, 4]),
        ("abcdefg", false, [3, 6]),
        ("aaaaaa", true, [1, 3, 5]),
        (String(repeating: "a", count: 40), false, [1, 31]),
    ])
    func passWaitsForFilesToSettle(snapshots: String, retries: Bool, expected: [Int]) {
        var schedule = PassSchedule<Character>(start: start)
        let passes = snapshots.enumerated().filter {
            schedule.isDue($0.element, retries: retries, at: start + .seconds($0.offset))
        }
        #expect(passes.map(\.offset) == expected)
    }

    @Test(arguments: [
        (1, Array(0...7) + [67, 127]),
        (10, Array(stride(from: 0, to: 130, by: 10))),
    ])
    func repairsPauseOnlyIfUndoneAtOnce(interval: Int, expected: [Int]) {
        var limiter = RepairLimiter()
        let repairs = stride(from: 0, to: 130, by: interval).filter {
            limiter.admit("file", at: start + .seconds($0))
        }
        #expect(repairs == expected)
    }
}
