import FleetModel
import StatusModel
import StatusUI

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

    init(_ action: RolloutDiff.Change.Action) {
        switch action {
        case .added: self = .good
        case .changed: self = .busy
        case .dropped: self = .bad
        }
    }
}

/// The cells of states sort with the most urgent first.
extension Table.Cell {
    init(site: FleetStatus.Site) { self.init(site.name, link: Table.link("site", site.name)) }

    init(state: FleetStatus.State, remark: String = "") {
        let rank = FleetStatus.State.allCases.firstIndex(of: state) ?? 0
        self.init(state.rawValue + remark, tone: Table.Tone(state), number: Int64(rank))
    }

    init(stateOf site: FleetStatus.Site) {
        let remark = site.nodes.isEmpty ? " (not joined)" : site.enrolled == false ? " (not enrolled)" : ""
        self.init(state: site.state, remark: remark)
    }

    init(progress: RolloutProgress) {
        let rank = RolloutProgress.State.allCases.firstIndex(of: progress.state) ?? 0
        let percent = progress.state == .fetching ? progress.percent ?? 0 : 0
        self.init(progress.label, tone: Table.Tone(progress.state), number: Int64(rank * 101 + percent))
    }

    init(progressOf site: FleetStatus.Site, with rollout: FleetStatus.Summary) {
        guard let progress = site.rollouts[rollout.name] else {
            self.init("-", number: .max)
            return
        }
        self.init(progress: progress)
        notes = progress.facts(in: rollout)
    }

    init(activeRevisionOf progress: RolloutProgress, in rollout: FleetStatus.Summary?) {
        self.init(progress.activeLabel(in: rollout), number: Int64(progress.activeRevision ?? 0))
    }

    init(clientsOf progress: RolloutProgress) {
        self.init(progress.clientsLabel, number: Int64(progress.clients ?? -1))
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

    init(detailOf progress: RolloutProgress, in form: Table.Form) {
        let detail = progress.detail ?? progress.secondsLeft.map { "\(form.duration($0)) left" }
        self.init(
            [detail, progress.clientRuns?.summary, progress.wholeLayersText].compactMap(\.self).joined(
                separator: "; "))
    }

    init(usage: WANUsage?, in form: Table.Form) {
        let text = usage?.text(size: form.size, time: form.duration)
        self.init(text ?? "unknown", number: usage?.linkBytes ?? -1)
    }

    init(clockOf node: FleetStatus.Node, in form: Table.Form) {
        guard let skew = node.clockSkewSeconds else {
            self.init("unknown")
            return
        }
        let offset = "\(form.duration(abs(skew))) \(skew > 0 ? "ahead" : "behind")"
        let zone = node.timeZone.map { ", \($0)" } ?? ""
        self.init((abs(skew) < 60 ? "in sync" : offset) + zone, number: Int64(skew))
    }
}
