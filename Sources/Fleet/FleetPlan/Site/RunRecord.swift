import Bandwidth
import FleetModel

/// The last run of a rollout's program on a node, which decides when the program starts again. A runner that has run
/// nothing yet has an empty record.
///
/// A result belongs to the content, and counts until the program is started for other content.
package struct RunRecord: Codable, Sendable, Equatable {
    /// How often a revision's program may be interrupted before it counts as failed. It may itself restart the machine.
    package static let startLimit = 3

    /// The `id` of the revision.
    private var revision: UInt64?
    /// The revision's fingerprint. Nil in a record of release 0.5.0.
    private var content: String?
    private var status = RunStatus(.pending)
    private var starts = 0
    /// The number of `revision`. Nil in a record of release 0.5.0.
    private var number: Int?
    /// The latest `Rollout.retry` that the run has already followed.
    private var retry: UInt64?
    /// True once the program has had a result on this machine.
    private var hasFinished: Bool?
    /// The number of the last revision for which the program has succeeded.
    package private(set) var lastSuccess: Int?
    /// The first postponement since the last result, in seconds since 1970. A new revision does not reset it.
    package private(set) var postponedSince: Int64?
    /// True once the runner has polled. Nil in a record of release 0.6.0, whose runner may have been disabled long ago.
    package private(set) var hasPolled: Bool?

    package init() {}

    // MARK: decisions

    /// Whether the program was started, for any revision, and the runner has not reported its end.
    package var isRunning: Bool { status.state == .running }

    /// - Parameters:
    ///   - target: nil if no revision is active.
    ///   - time: the site's local time; nil if it is unknown.
    package func status(of target: RunTarget?, at time: WeekTime?) -> RunStatus {
        guard let target else { return RunStatus(.pending) }
        var current = status(of: target.revision)
        if current.state == .pending, !isInWindow(target, at: time) {
            current = RunStatus(.pending)
            current.window = target.revision.window
        }
        return current
    }

    /// Whether a runner that is idle has to start the program now.
    package func isDue(_ target: RunTarget, at time: WeekTime?) -> Bool {
        target.isOffered && !status(of: target.revision).hasResult && isInWindow(target, at: time)
    }

    /// Whether the last run was of this content and has failed, even if it is to be retried.
    package func hasFailed(_ target: RunTarget) -> Bool {
        status.state == .failed && describes(target.revision)
    }

    private func status(of revision: SiteRelease.Revision) -> RunStatus {
        guard describes(revision) else { return RunStatus(.pending) }
        let isRetried = status.state == .failed && revision.retry ?? 0 > retry ?? 0
        return isRetried ? RunStatus(.pending) : status
    }

    private func describes(_ other: SiteRelease.Revision) -> Bool {
        guard let content, let otherContent = other.content else { return revision == other.id }
        return content == otherContent
    }

    /// A new machine has nothing running, so its first run does not wait.
    private func isInWindow(_ target: RunTarget, at time: WeekTime?) -> Bool {
        let isNewMachine = target.isFirstInstall && hasFinished != true
        return isNewMachine || target.isOpen(at: time)
    }

    // MARK: events

    package mutating func notePoll() { hasPolled = true }

    /// Records that the runner is about to start the program.
    /// - Returns: false if the program must not start.
    package mutating func start(_ target: RunTarget, at time: WeekTime?) -> Bool {
        guard isDue(target, at: time) else { return false }
        if status.hasResult || !describes(target.revision) { starts = 0 }
        revision = target.revision.id
        content = target.revision.content
        number = target.revision.number
        guard starts < Self.startLimit else {
            setResult(Self.interrupted, target)
            return false
        }
        starts += 1
        status = RunStatus(.running)
        return true
    }

    /// Records how the program has ended. The runner may repeat its report.
    /// - Parameters:
    ///   - id: that of the revision for which the program was started.
    ///   - target: what is active now, which may be another revision.
    package mutating func finish(_ ending: RunStatus, of id: UInt64, _ target: RunTarget?) {
        if id != revision {
            // The record of the start is lost.
            let started = target?.revision.id == id ? target?.revision : nil
            revision = id
            content = started?.content
            number = started?.number
            starts = 0
        }
        if ending.hasResult { return setResult(ending, target) }
        // A postponement is not an interruption.
        if ending.isPostponed, status.state == .running { starts = max(0, starts - 1) }
        status = ending
    }

    /// - Parameter time: in seconds since 1970.
    package mutating func notePostponement(at time: Int64) {
        postponedSince = min(postponedSince ?? time, time)
    }

    /// Records that the runner is idle, so a program without a result has been interrupted.
    package mutating func noteIdleRunner(_ target: RunTarget?) {
        guard !status.hasResult else { return }
        if starts >= Self.startLimit { return setResult(Self.interrupted, target) }
        if status.state == .running { status = RunStatus(.pending) }
    }

    /// Makes the program run again, even if it has succeeded.
    package mutating func discardResult() {
        status = RunStatus(.pending)
        starts = 0
    }

    /// Completes a record of release 0.5.0, if it is of one of these revisions. That release has ignored all retries
    /// so far, and they may be older than its failure.
    package mutating func learnContent(from revisions: [SiteRelease.Revision]) {
        guard content == nil, let started = revisions.first(where: { $0.id == revision }) else { return }
        content = started.content
        retry = started.retry
    }

    private static let interrupted = RunStatus(.failed, output: "it was interrupted \(startLimit) times")

    private mutating func setResult(_ result: RunStatus, _ target: RunTarget?) {
        status = result
        hasFinished = true
        postponedSince = nil
        // A retry applies to the runs that had failed when it arrived.
        retry = [retry, target?.revision.retry].compactMap(\.self).max()
        if result.state == .succeeded { lastSuccess = number }
    }
}
