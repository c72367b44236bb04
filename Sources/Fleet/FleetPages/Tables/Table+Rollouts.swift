import FleetModel
import StatusReport
import StatusUI

/// The tables of rollouts, their sites and their revisions.
extension Table {
    /// - Parameter now: seconds since 1970.
    package static func rollouts(_ rollouts: [FleetStatus.Summary], now: Int64, in form: Form) -> Table {
        typealias RolloutColumn = Column<FleetStatus.Summary>
        let columns = [
            RolloutColumn.plain("name") { $0.name },
            RolloutColumn.plain("revision") { $0.label(ofRevision: $0.revision) },
            RolloutColumn("created") { Cell(age: Int(max(0, now - $0.created)), in: form) },
            RolloutColumn.plain("targets") { $0.delivery.targets.map(\.rawValue).joined(separator: " ") },
            RolloutColumn.plain("complete") { "\($0.complete) of \($0.sites)" },
            RolloutColumn("failed") { Cell(count: $0.states[RolloutProgress.State.failed.rawValue] ?? 0) },
        ]
        return Table(rollouts, in: form, columns)
    }

    /// The table of `edgenode rollout status` and of the rollout's page.
    package static func targets(
        _ sites: some Sequence<FleetStatus.Site>, of rollout: FleetStatus.Summary, id: String = "sites",
        in form: Form
    ) -> Table {
        typealias TargetColumn = Column<(site: FleetStatus.Site, progress: RolloutProgress)>
        let columns = [
            TargetColumn("site") { Cell(site: $0.site) },
            TargetColumn("progress", only: .page) { Cell(progress: $0.progress) },
            TargetColumn("state", only: .page) { Cell(state: $0.site.state) },
            TargetColumn("active revision", text: "ACTIVE") {
                Cell(activeRevisionOf: $0.progress, in: rollout)
            },
            TargetColumn("clients pulled") { Cell(clientsOf: $0.progress) },
            TargetColumn("program", only: .page) { Cell(run: $0.progress.run) },
            TargetColumn("sent", only: .page) { Cell(bytes: $0.progress.wanBytes, in: form) },
            TargetColumn("plain pull", only: .page) { Cell(bytes: $0.progress.plainBytes, in: form) },
            TargetColumn("details", only: .page) { Cell(detailOf: $0.progress, in: form) },
            TargetColumn("last seen", only: .text) { row in
                let age = Cell(age: row.site.lastSeenSeconds, in: form)
                return row.site.state == .offline ? Cell("\(age.text) (offline)") : age
            },
            TargetColumn("state", only: .text) { row in
                var progress = row.progress
                // The reason for a failure is listed above the table.
                if progress.state == .failed { progress.detail = nil }
                return Cell(progress.summary(time: form.duration))
            },
        ]
        return Table(sites.map { (site: $0, progress: rollout.progress(at: $0)) }, id: id, in: form, columns)
    }

    /// The rollouts at one site.
    /// - Parameter summaries: the rollouts whose pages this node has.
    static func rollouts(
        atSite rollouts: [String: RolloutProgress], summaries: [FleetStatus.Summary], in form: Form
    ) -> Table {
        typealias RolloutColumn = Column<(key: String, value: RolloutProgress)>
        func summary(_ name: String) -> FleetStatus.Summary? { summaries.first { $0.name == name } }
        let columns = [
            RolloutColumn("rollout") {
                Cell($0.key, link: summary($0.key) == nil ? nil : link("rollout", $0.key))
            },
            RolloutColumn("state") { Cell(progress: $0.value) },
            RolloutColumn("active revision") { Cell(activeRevisionOf: $0.value, in: summary($0.key)) },
            RolloutColumn("clients pulled") { Cell(clientsOf: $0.value) },
            RolloutColumn("program") { Cell(run: $0.value.run) },
            RolloutColumn("size") { Cell(bytes: $0.value.totalBytes, in: form) },
            RolloutColumn("details") { Cell(detailOf: $0.value, in: form) },
        ]
        return Table(rollouts.sorted { $0.key < $1.key }, id: "rollouts", in: form, columns)
    }

    /// The revisions of a rollout. Text ends with the newest one, and a page starts with it.
    /// - Parameter rollout: has the release tags and a page for each revision.
    package static func history(
        _ history: RolloutHistory, of rollout: FleetStatus.Summary? = nil, in form: Form
    )
        -> Table
    {
        typealias RevisionColumn = Column<RolloutHistory.Revision>
        let columns = [
            RevisionColumn("revision") { revision in
                let number = revision.revision
                guard let rollout else { return Cell(count: number) }
                return Cell(
                    "revision \(rollout.label(ofRevision: number))",
                    link: "\(link("rollout", rollout.name))&revision=\(number)", number: Int64(number))
            },
            RevisionColumn("created") { Cell(form.time($0.created), number: $0.created) },
            RevisionColumn.plain("by") { $0.author ?? "unknown" },
            RevisionColumn("outcome") { Cell($0.outcome.label, tone: Tone($0.outcome)) },
            RevisionColumn.plain("restorable") { history.restorable.contains($0.revision) ? "yes" : "-" },
            RevisionColumn.plain("changes") { revision in
                let restores = revision.restores.map { "restores \($0): " } ?? ""
                return restores + (history.diff(of: revision)?.summary ?? "unknown")
            },
        ]
        let revisions = form.kind == .page ? history.revisions.reversed() : history.revisions
        return Table(revisions, id: "history", in: form, columns)
    }

    /// The differences between two revisions.
    package static func changes(_ diff: RolloutDiff, in form: Form) -> Table {
        typealias ChangeColumn = Column<RolloutDiff.Change>
        func text(_ value: String?, of change: RolloutDiff.Change) -> String? {
            change.kind == .image ? value.map(abbreviated(digests:)) : value
        }
        let columns = [
            ChangeColumn("change") { Cell($0.action.rawValue, tone: Tone($0.action)) },
            ChangeColumn.plain("name") { $0.name },
            ChangeColumn("before", only: .page) { Cell(text($0.old, of: $0) ?? "") },
            ChangeColumn("after", only: .page) { Cell(text($0.new, of: $0) ?? "") },
            ChangeColumn("values", only: .text) { change in
                // Settings are a document of several lines.
                guard change.name != "--settings" else { return Cell("") }
                let values = [change.old, change.new].compactMap { text($0, of: change) }
                return Cell(values.joined(separator: " -> "))
            },
        ]
        return Table(diff.changes, id: "changes", in: form, columns)
    }

    /// Keeps twelve digits of each digest, as docker does.
    package static func abbreviated(digests: String) -> String {
        digests.split(separator: " ").map { $0.prefix("sha256:".count + 12) }.joined(separator: " ")
    }
}

extension FleetStatus.Summary {
    package func progress(at site: FleetStatus.Site) -> RolloutProgress {
        site.rollouts[name] ?? RolloutProgress(.pending)
    }

    /// Orders sites by their progress with the most urgent first. Among equals, offline sites come first.
    package func mostUrgentFirst(_ sites: [FleetStatus.Site]) -> [FleetStatus.Site] {
        RolloutProgress.State.allCases.flatMap { state in
            let equals = sites.filter { progress(at: $0).state == state }
            return equals.filter { $0.state == .offline } + equals.filter { $0.state != .offline }
        }
    }
}
