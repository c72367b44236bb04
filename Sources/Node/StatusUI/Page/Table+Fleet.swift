import FleetModel

extension Table.Tone {
    init(_ state: FleetStatus.State) {
        switch state {
        case .offline: self = .bad
        case .problem: self = .warn
        case .unknown: self = .soft
        case .ok: self = .good
        }
    }

    init(_ state: RolloutProgress.State) {
        switch state {
        case .failed: self = .bad
        case .rolledBack: self = .warn
        case .fetching: self = .busy
        case .pending, .waiting, .untargeted: self = .soft
        case .complete: self = .good
        }
    }

    init(_ state: RunStatus.State) {
        switch state {
        case .failed: self = .bad
        case .pending: self = .soft
        case .running: self = .busy
        case .succeeded: self = .good
        }
    }

    init(_ outcome: RolloutHistory.Outcome) {
        switch outcome {
        case .candidate: self = .busy
        case .released: self = .good
        case .superseded: self = .soft
        case .withdrawn, .rolledBack: self = .warn
        }
    }
}

extension Table {
    static let outcomeHeads = ["active revision", "clients pulled", "program"]

    /// The cells that say what a site has done with a rollout.
    static func outcome(of progress: RolloutProgress, in rollout: FleetStatus.Summary?) -> [Cell] {
        [
            Cell(progress.activeLabel(in: rollout), number: Int64(progress.activeRevision ?? 0)),
            Cell(progress.clientsLabel, number: Int64(progress.clients ?? -1)), Cell(run: progress.run),
        ]
    }
}

/// The cells of states sort with the most urgent first.
extension Table.Cell {
    init(site: FleetStatus.Site) { self.init(site.name, link: Table.link("site", site.name)) }

    init(state: FleetStatus.State) {
        let rank = FleetStatus.State.allCases.firstIndex(of: state) ?? 0
        self.init(state.rawValue, tone: Table.Tone(state), number: Int64(rank))
    }

    init(progress: RolloutProgress) {
        let rank = RolloutProgress.State.allCases.firstIndex(of: progress.state) ?? 0
        let percent = progress.state == .fetching ? progress.percent ?? 0 : 0
        self.init(progress.label, tone: Table.Tone(progress.state), number: Int64(rank * 101 + percent))
    }

    /// A site without a runner and one of an earlier release both report no program.
    init(run: RunStatus?) {
        let rank =
            run.flatMap { RunStatus.State.allCases.firstIndex(of: $0.state) }
            ?? RunStatus.State.allCases.count
        self.init(
            run?.state.rawValue ?? "not reported", tone: run.map { Table.Tone($0.state) }, number: Int64(rank)
        )
    }

    init(detailOf progress: RolloutProgress) {
        let detail = progress.detail ?? progress.secondsLeft.map { "\(Markup.duration($0)) left" }
        self.init([detail, progress.wholeLayersText].compactMap(\.self).joined(separator: "; "))
    }

    init(age seconds: Int?) {
        self.init(
            seconds.map { "\(Markup.duration($0)) ago" } ?? "never", number: seconds.map(Int64.init) ?? .max)
    }

    init(usage: WANUsage?) {
        let text = usage?.text(size: Markup.bytes, time: Markup.duration)
        self.init(text ?? "unknown", number: usage?.linkBytes ?? -1)
    }

    init(bytes used: Int64?, of limit: Int64?) {
        if let used, let limit {
            self.init("\(Markup.bytes(used)) of \(Markup.bytes(limit))", number: used)
        } else {
            self.init(bytes: used)
        }
    }
}
