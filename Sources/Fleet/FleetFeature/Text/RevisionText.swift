import FleetHeadOffice
import FleetModel
import FleetPages  // keep
import NodeCommands
import NodeConfig
import StatusReport
import StatusUI
import Support

/// Formats the revisions of a rollout for a terminal.
enum RevisionText {
    static func history(_ history: RolloutHistory) -> [String] {
        Table.history(history, in: .text).lines
    }

    static func details(_ name: String, _ revision: RolloutHistory.Revision) -> [String] {
        var rows = [["created", "\(isoTime(revision.created)) by \(revision.author ?? "unknown")"]]
        if let promoter = revision.promotedBy { rows.append(["promoted", "by \(promoter)"]) }
        if let restored = revision.restores { rows.append(["restores", "revision \(restored)"]) }
        for (option, value) in revision.values(of: .option).sorted(by: { $0.key < $1.key }) {
            for (index, line) in value.split(whereSeparator: \.isNewline).enumerated() {
                rows.append([index == 0 ? String(option.dropFirst(2)) : "", String(line)])
            }
        }
        rows += revision.images.map { ["image", $0.text] }
        rows += revision.modules.map { ["module", $0] }
        return ["\(name), revision \(revision.revision): \(revision.outcome.label)"] + indented(rows)
    }

    /// Lists the images and the first modules. A go.mod can name hundreds.
    static func content(_ revision: RolloutHistory.Revision) -> [String] {
        let images = revision.values(of: .image).sorted { $0.key < $1.key }
        let modules = revision.values(of: .module).sorted { $0.key < $1.key }
        let shown = modules.prefix(20)
        var lines = indented(
            images.map { [$0.key, Table.abbreviated(digests: $0.value)] } + shown.map { [$0.key, $0.value] })
        if modules.count > shown.count {
            lines.append("  and \(modules.count - shown.count) more; --json lists all")
        }
        return [
            "\(pluralize(revision.images.count, "image")), \(pluralize(revision.modules.count, "module"))"
        ] + lines
    }

    static func changes(_ diff: RolloutDiff?) -> [String] {
        guard let diff, let base = diff.base, !diff.changes.isEmpty else { return [] }
        return ["changes since revision \(base)"] + indented(Table.changes(diff, in: .text).texts)
    }

    static func estimate(_ estimate: TransferEstimate, sites: Int) -> [String] {
        let total = Int64(min(Double(estimate.wanBytes) * Double(sites), 1e18))
        var rows = [["a new site", ByteSize.rounded(estimate.totalBytes)]]
        if let base = estimate.base {
            let (wan, plain) = (ByteSize.rounded(estimate.wanBytes), ByteSize.rounded(estimate.plainBytes))
            rows.append(["a site with revision \(base)", "\(wan) (a plain pull: \(plain))"])
        }
        if sites > 1 { rows.append(["\(sites) such sites", ByteSize.rounded(total)]) }
        return ["expected WAN traffic"] + indented(rows)
    }

    private static func indented(_ rows: [[String]]) -> [String] {
        TextTable.lines(rows).map { "  " + $0 }
    }
}
