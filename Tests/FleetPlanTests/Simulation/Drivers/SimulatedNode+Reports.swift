import FleetPlan
import FleetProblems
import Problems

@testable import FleetModel

/// What a node tells the head office and its client nodes.
extension SimulatedNode {
    mutating func nextReport(clientNodes: [ClientNodeState]) -> SimulatedReport {
        var report = NodeReport(name: name, site: site, interval: SimulatedWorld.interval)
        reportCount += 1
        report.sequence = reportCount
        report.rollouts = entries(of: Array(disk.lists.values))
        for (name, installed) in disk.installed where installed.isTargeted {
            report.rollouts[name]?.record = installed.report(
                to: [memory.keptRecords[name]].compactMap(\.self))
        }
        report.idleRunners = Set(runners.keys).subtracting(report.rollouts.keys)
        for (name, entry) in report.rollouts {
            guard let status = runStatus(of: name), world.bug != .promotesWithoutRuns else { continue }
            let isCandidate = disk.lists[name]?.promoted == false
            report.rollouts[name]?.progress = entry.progress.adding(status, isCandidate: isCandidate)
        }
        report.health.activeProblems = problems
        let list = clientNodes.isEmpty ? nil : ClientNodeList(clientNodes)
        report.sections = ReportSections()
        report.clientNodes = list?.summary
        report.platforms = [context.platform]
        let signed = SignedReport(report: report, node: id, bytes: [])
        return SimulatedReport(signed: signed, clientNodes: list, observation: observation)
    }

    private func entries(of lists: [Rollout]) -> [String: NodeReport.Entry] {
        var entries = memory.progress.report(on: lists.map { ($0, false) }, rejections: [:])
        for list in lists where world.bug == .reportsOldProgress {
            let old = memory.progress.report(on: [], rejections: [:])[list.name]
            if let old { entries[list.name]?.progress = old.progress }
        }
        return entries
    }

    private var problems: [Problem]? {
        let faults = memory.progress.faults.sorted { $0.key < $1.key }
        guard !faults.isEmpty, world.bug != .hidesFaultsOfActive else { return nil }
        return faults.map { name, reason in
            let revision = disk.installed[name]?.active.revision ?? 0
            return Problem(
                .activeRevisionFaulty, subject: name, ["revision": "\(revision)", "reason": reason])
        }
    }

    mutating func take(_ reply: SimulatedReply) {
        if let profile = reply.profile { apply(profile) }
        if !reply.records.isEmpty { world.note(.recordFromHeadOffice, "\(name): \(reply.records)") }
        memory.keptRecords = reply.records
        accept(reply.lists)
    }

    func offer(of list: Rollout) -> ReleaseOffer {
        let progress = entries(of: [list])[list.name]?.progress ?? RolloutProgress(.pending)
        return ReleaseOffer(
            installing: list, installed: disk.installed[list.name],
            settledRevision: memory.settled[list.name],
            progress: progress, view)
    }
}
