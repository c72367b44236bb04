import Bandwidth
import Support

/// How far the program of `edgenode rollout run` is with the active revision (docs/fleet/rollouts.md).
package struct RunStatus: Codable, Sendable, Equatable {
    /// Ordered from the most to the least urgent. A site has the first state that any of its runners has.
    package enum State: String, Codable, Sendable, CaseIterable {
        case failed
        /// The runner has not started the program for this revision, and may itself be stopped.
        case pending
        case running
        case succeeded

        var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }
    }

    /// In bytes.
    package static let outputLimit = RolloutProgress.detailLimit

    /// The exit status with which a program asks to be started again later: `EX_TEMPFAIL`.
    package static let postponement = 75

    package var state: State
    /// Nil unless the program has exited with a failure, or has postponed the revision.
    package var exitStatus: Int?
    /// The end of a failed program's output, followed by the reason if it has no exit status.
    package var output: String?
    /// In a site's progress: the name of the client node on which the program has failed. Reports do not carry it.
    package var machine: String?
    /// The window for which a pending program waits; nil if it may start now.
    package var window: String?

    package init(_ state: State, exitStatus: Int? = nil, output: String? = nil) {
        self.state = state
        self.exitStatus = exitStatus
        self.output = output
    }

    package var isPostponed: Bool { state == .pending && exitStatus == Self.postponement }

    package var hasResult: Bool { state == .failed || state == .succeeded }

    /// The state as a clause, with the last line of the output.
    package var summary: String {
        switch state {
        case .pending where isPostponed: return "the program has postponed the revision" + lastLine
        case .pending:
            if let window { return "the program waits for the window \(window)" }
            return "the runner has not started the program"
        case .running: return "the program is running"
        case .succeeded: return "the program succeeded"
        case .failed:
            let cause = exitStatus.map { "exited with status \($0)" } ?? "did not finish"
            let place = machine.map { " on \($0)" } ?? ""
            return "the program \(cause)\(place)" + lastLine
        }
    }

    /// The last line of the output after a colon, or nothing.
    fileprivate var lastLine: String {
        let line = output?.split(whereSeparator: \.isNewline).last { !$0.allSatisfy(\.isWhitespace) }
        return line.map { ": \($0.trimmed(of: \.isWhitespace))" } ?? ""
    }

    /// - Parameter runs: by the rollout's name.
    static func write(_ runs: [String: RunStatus], to writer: inout WireWriter, detailLimit: Int) {
        let entries = runs.sorted { $0.key < $1.key }.prefix(2 * Rollout.countLimit)
        writer.writeNumber(entries.count)
        for (name, run) in entries {
            writer.writeText(name)
            writer.writeNumber(run.state.rank)
            writer.writeOptional(run.exitStatus.map { Int64($0) })
            writer.writeBlock((run.window ?? run.output ?? "").utf8.suffix(detailLimit))
        }
    }

    /// Reads a state of a later release as `pending`.
    static func read(from reader: inout WireReader) throws(WireError) -> [String: RunStatus] {
        var runs: [String: RunStatus] = [:]
        for _ in 0..<(try reader.readCount(limit: 2 * Rollout.countLimit)) {
            let name = try reader.readText(limit: 63)
            let rank = try reader.readCount(limit: 255)
            var run = RunStatus(State.allCases.first { $0.rank == rank } ?? .pending)
            run.exitStatus = try reader.readOptional().map { Int($0) }
            let text = try reader.readTruncated()
            if run.state == .pending, run.exitStatus == nil {
                run.window = text.flatMap { try? WeekHours(parsing: $0) }?.description
            } else {
                run.output = text
            }
            runs[name] = run
        }
        return runs
    }
}

extension RolloutProgress {
    /// Returns a node's progress with its runner's status. The state reflects the status too, so that head offices of
    /// every release see a failure, and promote no candidate whose program has not succeeded.
    package func adding(_ run: RunStatus, isCandidate: Bool) -> RolloutProgress {
        var progress = self
        progress.run = run
        guard state == .complete else { return progress }
        if run.state == .failed {
            progress.state = .failed
            progress.detail = run.summary
        } else if let window = run.window {
            progress.state = .waiting
            progress.detail = "for the window \(window) to run the program"
        } else if run.isPostponed {
            progress.state = .waiting
            progress.detail = "for the program to try again" + run.lastLine
        } else if isCandidate, run.state != .succeeded {
            progress.state = .waiting
            progress.detail = run.state == .running ? "for the program to finish" : "for the runner to start"
        }
        return progress
    }

    /// Returns the progress of a node that has yet to hear of a retry, so that nobody takes its failure for the new result.
    func awaitingRetry(on node: String) -> RolloutProgress {
        guard let run, run.state == .failed else { return self }
        var progress = self
        progress.run = RunStatus(.pending)
        if state == .failed, detail == run.summary {
            progress.state = .pending
            progress.detail = "the retry has not reached \(node), where \(run.summary)"
        }
        return progress
    }

    /// Returns the status of a site's runners for the revision that this progress has active; nil without a runner.
    /// - Parameter nodes: the progress of each node, including those that are offline.
    func combinedRun(of nodes: [RolloutProgress]) -> RunStatus? {
        nodes.compactMap { node -> RunStatus? in
            guard let run = node.run else { return nil }
            let isBehind = node.state == .pending && state == .complete
            return node.activeRevision == activeRevision && !isBehind ? run : RunStatus(.pending)
        }.min { $0.state.rank < $1.state.rank }
    }
}
