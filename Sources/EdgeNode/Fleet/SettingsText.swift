import FleetHeadOffice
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
        let values: [[String]] = settings.values.map { value in
            let text =
                value.value.count > valueWidth ? value.value.prefix(valueWidth - 3) + "..." : value.value
            let nodes =
                value.overriddenBy.isEmpty ? "" : "overridden on " + abridged(value.overriddenBy, to: 5)
            return [value.key, text, value.origin, value.replacedBy.map { "replaced by \($0)" } ?? nodes]
        }
        let nodes: [[String]] = settings.nodes.map { node in
            let notes = [node.detail, node.hasMoreOverrides ? "overrides more keys than are shown" : nil]
            return [node.name, node.state.rawValue, notes.compactMap(\.self).joined(separator: "; ")]
        }
        return SiteText.table(["SETTING", "VALUE", "FROM", "NOTE"], values)
            + SiteText.table(["NODE", "SETTINGS", "NOTE"], nodes)
    }
}
