import Problems
import Testing

@Suite("The deadlines of waits")
struct DeadlinesTests {
    /// Returns whether a condition with a deadline of 100 seconds is overdue at each time. It does not hold at nil.
    private func overdue(at times: [Int64?]) -> [Bool] {
        var deadlines = Deadlines<String>()
        return times.map { time in
            deadlines.overdue(time == nil ? [:] : ["disk": .seconds(100)], at: time ?? 0).contains("disk")
        }
    }

    @Test func conditionIsOverdueOnceItHasLasted() {
        #expect(overdue(at: [0, 50, 99, 100, 101]) == [false, false, false, true, true])
    }

    @Test func interruptionRestartsTheWait() {
        #expect(overdue(at: [0, 50, 100, nil, 110, 160]) == [false, false, true, false, false, false])
    }

    @Test func oneJumpOfTheClockPassesNoDeadline() {
        #expect(overdue(at: [0, 86_400, 86_449, 86_450]) == [false, false, false, true])
    }

    @Test func clockThatIsSetBackKeepsTheWait() {
        #expect(overdue(at: [1000, 1050, 0, 50]) == [false, false, false, true])
    }
}
