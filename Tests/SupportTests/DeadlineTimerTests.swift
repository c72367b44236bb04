import Support
import Testing

@Suite struct DeadlineTimerTests {
    @Test func runsJobsThatWereNotCanceledAtTheirDeadlines() async throws {
        let start = ContinuousClock.now + .seconds(1)
        let fired = Watched<[Int: ContinuousClock.Instant]>([:])
        let done = OneShot<Void>()
        let distant = DeadlineTimer(at: start + .seconds(3600)) { fired.update { $0[-1] = .now } }
        defer { distant.cancel() }
        for number in (0..<100).shuffled() {
            let timer = DeadlineTimer(at: start + .milliseconds(number / 4)) {
                if fired.update({ times in
                    times[number] = .now
                    return times.keys.count { $0.isMultiple(of: 2) } == 50
                }) {
                    done.fulfil(())
                }
            }
            if !number.isMultiple(of: 2) { timer.cancel() }
        }
        let wereCanceledInTime = ContinuousClock.now < start
        try await done.value()
        #expect(fired.value.allSatisfy { $1 >= start + .milliseconds($0 / 4) })
        #expect(fired.value.count == 50 || !wereCanceledInTime)
    }

    @Test func waitEndsAtPastDeadlineUnlessValueIsSet() async throws {
        let shot = OneShot<Int>()
        for timeout in [Duration.zero, .microseconds(1), .milliseconds(5)] {
            await #expect(throws: OneShot<Int>.TimedOut.self) { try await shot.value(within: timeout) }
        }
        shot.fulfil(1)
        #expect(try await shot.value(within: .zero) == 1)
    }
}
