import FleetModel
import FleetPlan
import FleetProblems
import Problems
import Support
import Synchronization

/// Finds the runners that have stopped, and the programs that keep postponing (docs/reference/monitoring.md#deadlines).
final class RunDeadlines: Sendable {
    private enum Wait: Hashable {
        case silence(String)
        case postponement(String)
    }

    /// An idle runner asks every second, and at least every minute after a postponement.
    private static let idleSilence = Duration.seconds(3600)
    /// A runner is silent while its program runs, and only the runner knows the timeout.
    private static let busySilence = Duration.seconds(6 * 3600)
    private static let postponementSeconds: Int64 = 3 * 86_400
    /// A machine that was switched off for days gets this long to run the program.
    private static let postponementGrace = Duration.seconds(600)

    private let deadlines = Mutex(Deadlines<Wait>())

    func noteRunner(of name: String) { deadlines.withLock { $0.restart(.silence(name)) } }

    func problems(in ledger: RunLedger, clock: FleetClock) -> [Problem] {
        var waits: [Wait: Duration] = [:]
        var isMissed: [String: Bool] = [:]
        for (name, record) in ledger.runs.value {
            // Nothing waits for the runner of a rollout that is removed, or that is meant for other sites.
            guard let target = ledger.target(of: name), target.isOffered else { continue }
            let status = record.status(of: target, at: nil)
            isMissed[name] =
                record.hasPolled == true && !record.isRunning
                && record.isDue(target, at: ledger.time(for: target))
            waits[.silence(name)] = record.isRunning ? Self.busySilence : Self.idleSilence
            if let since = record.postponedSince, !status.hasResult,
                clock.agreedSeconds - Self.postponementSeconds >= since
            {
                waits[.postponement(name)] = Self.postponementGrace
            }
        }
        let overdue = deadlines.withLock { [waits] in $0.overdue(waits, at: clock.seconds) }
        return isMissed.compactMap { name, isMissed in
            if overdue.contains(.silence(name)) {
                return Problem(isMissed ? .rolloutNotRun : .runnerStopped, subject: name)
            }
            return overdue.contains(.postponement(name)) ? Problem(.rolloutPostponed, subject: name) : nil
        }
    }
}
