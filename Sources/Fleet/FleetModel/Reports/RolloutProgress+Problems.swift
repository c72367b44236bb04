import FleetProblems
import Problems

extension RolloutProgress {
    /// Returns nil unless the rollout has failed.
    package func failure(of rollout: String) -> Problem? {
        guard state == .failed else { return nil }
        return Problem(.rolloutFailed, subject: rollout, ["reason": detail ?? "see the log"])
    }

    /// Returns the problems that the state does not show.
    package func otherProblems(of rollout: String) -> [Problem] {
        let lostDeltas = (wholeLayers ?? []).compactMap { $0.problem(in: rollout) }
        return lostDeltas + [earlierRunFailure(of: rollout)].compactMap(\.self)
    }

    /// The failure of the active revision's program, if the state describes something else, such as the next revision.
    private func earlierRunFailure(of rollout: String) -> Problem? {
        guard let run, run.state == .failed, detail != run.summary, let activeRevision else { return nil }
        return Problem(
            .rolloutRunFailed, subject: rollout, ["revision": "\(activeRevision)", "reason": run.summary])
    }
}
