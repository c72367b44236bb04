import FleetModel
import Testing

struct RecoveryWindowTests {
    private static let day: Int64 = 86_400_000

    /// Each step has the days of running time and the clock's day. The backup is from day 100.
    @Test(
        arguments: [
            ([[0, 130]], 7),
            ([[0, 100], [2, 102]], 5),
            ([[0, 100], [0, 103]], 4),
            ([[0, 100], [1, 0], [1, 1]], 5),
            ([[0, 0], [0, 130], [1, 131]], 6),
            ([[0, 100], [0, 108], [0, 100]], 0),
            ([[0, 0], [8, 0]], 0),
        ] as [([[Int64]], Int64)])
    func noClockExtendsTheWindow(steps: [[Int64]], daysLeft: Int64) {
        var window = RecoveryWindow(notBefore: 100 * Self.day)
        for step in steps { window = window.advanced(by: step[0] * Self.day, to: step[1] * Self.day) }
        #expect(window.millisecondsLeft == daysLeft * Self.day)
    }
}
