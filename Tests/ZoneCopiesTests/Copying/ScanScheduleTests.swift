import Testing
import ZoneCopies

@Suite struct ScanScheduleTests {
    private let start = ContinuousClock.now

    private func at(_ seconds: Int) -> ContinuousClock.Instant { start + .seconds(seconds) }

    @Test func aLostMemberPostponesAScanThatWasDue() {
        var schedule = ScanSchedule()
        #expect(schedule.next == nil)
        schedule.noteChange(now: at(0))
        schedule.noteChange(now: at(5))
        #expect(schedule.next == at(15))
        schedule.noteMembers(delay: ScanSchedule.grace, now: at(14))
        #expect(schedule.next == at(29))
        schedule.begin()
        #expect(schedule.next == nil)
    }

    @Test func onlyAChangeOfMembersEndsTheRest() {
        var schedule = ScanSchedule()
        schedule.end(work: .seconds(10), now: at(0))
        schedule.noteChange(now: at(1))
        #expect(schedule.next == at(500))
        schedule.noteMembers(delay: ScanSchedule.grace, now: at(2))
        #expect(schedule.next == at(17))
    }

    @Test func aMemberThatComesAndGoesCannotPreventScans() {
        var schedule = ScanSchedule()
        for second in stride(from: 0, through: 80, by: 5) {
            schedule.noteMembers(delay: ScanSchedule.grace, now: at(second))
        }
        #expect(schedule.next == at(60))
        #expect(schedule.holdEnd == at(60))
    }
}
