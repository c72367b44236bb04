import FleetModel
import FleetPlan
import Testing

@Suite struct RunRecordTests {
    @Test func aRevisionRunsUntilItHasAResult() {
        let interrupted: [(UInt64, RunStatus.State)] = [
            (1, .running), (1, .pending), (1, .running), (1, .running),
        ]
        // The reports of a runner, and the state of revision 1 after them.
        let cases: [([(UInt64, RunStatus.State)], RunStatus.State, isDue: Bool)] = [
            ([], .pending, true),
            ([(1, .running)], .running, true),
            ([(1, .running), (1, .succeeded)], .succeeded, false),
            ([(1, .running), (1, .failed)], .failed, false),
            ([(1, .succeeded), (2, .running)], .pending, true),
            (interrupted, .running, true),
            (interrupted + [(1, .running)], .failed, false),
            (interrupted + [(2, .running), (1, .running)], .running, true),
        ]
        for (reports, state, isDue) in cases {
            var record = RunRecord()
            for (revision, state) in reports { record.record(RunStatus(state), of: revision) }
            #expect(record.status(of: 1).state == state && record.isDue(1) == isDue, "\(reports)")
            #expect(record.status(of: nil).state == .pending)
        }
    }

    @Test func theLastSuccessOutlastsLaterRunsAndARetry() {
        var record = RunRecord()
        record.record(RunStatus(.running), of: 70, number: 1)
        #expect(record.lastSuccess == nil)
        // Another revision has become active during the run.
        record.record(RunStatus(.succeeded), of: 70, number: nil)
        record.record(RunStatus(.failed), of: 80, number: 2)
        record.discardResult()
        #expect(record.lastSuccess == 1 && record.isDue(80))
        record.record(RunStatus(.succeeded), of: 80, number: 2)
        #expect(record.lastSuccess == 2)
    }

    @Test func postponementsDoNotCountAsInterruptions() {
        var record = RunRecord()
        for _ in 0..<10 {
            record.record(RunStatus(.running), of: 1)
            record.record(RunStatus(.pending, exitStatus: RunStatus.postponement), of: 1)
        }
        #expect(record.isDue(1) && record.status(of: 1).isPostponed)
    }
}
