import FleetHeadOffice
import NodeRuntime
import StatusUI
import Support

/// Formats the settings of sites for a terminal.
enum SettingsText {
    /// Longer values are cut in a table.
    private static let valueWidth = 60

    /// TOML that `--file` accepts.
    static func document(_ listing: SettingsListing) -> [String] {
        let heading = "# \(listing.settings.isEmpty ? "No settings" : "Settings") for \(listing.scope)"
        return [heading] + listing.settings.sorted { $0.key < $1.key }.map { "\($0) = \($1)" }
    }

    static func outcome(_ reply: SettingsListing) -> [String] {
        guard reply.changed else { return ["the settings for \(reply.scope) are unchanged"] }
        var lines: [String] = []
        for change in reply.changes {
            if let old = change.old { lines.append("- \(change.key) = \(old)") }
            if let new = change.new { lines.append("+ \(change.key) = \(new)") }
        }
        let verb = reply.dryRun ? "dry run: would change" : "changed"
        return lines + [
            "\(verb) the settings for \(reply.scope); \(pluralize(reply.affectedSites, "site")) affected"
        ]
    }

    static func details(_ settings: SiteSettings?) -> [String] {
        // Without settings, only a node that still has earlier ones is worth a line.
        guard let settings,
            !settings.values.isEmpty
                || settings.nodes.contains(where: { [.pending, .reverted].contains($0.state) })
        else { return [] }
        let values = Table(
            settings.values, in: .text,
            [
                .plain("setting") { $0.key },
                .plain("value") { shortened($0.value) },
                .plain("from") { $0.origin },
                .plain("note") { value in
                    if let layer = value.replacedBy { return "replaced by \(layer)" }
                    return value.overriddenBy.isEmpty
                        ? "" : "overridden on " + abridged(value.overriddenBy, to: 5)
                },
            ])
        let nodes = Table(
            settings.nodes, in: .text,
            [
                .plain("node") { $0.name },
                .plain("settings") { $0.state.rawValue },
                .plain("note") { node in
                    let overrides = node.hasMoreOverrides ? "overrides more keys than are shown" : nil
                    return [node.detail, overrides].compactMap(\.self).joined(separator: "; ")
                },
            ])
        return values.paragraph + nodes.paragraph
    }

    private static func shortened(_ value: String) -> String {
        value.count > valueWidth ? value.prefix(valueWidth - 3) + "..." : value
    }
}
