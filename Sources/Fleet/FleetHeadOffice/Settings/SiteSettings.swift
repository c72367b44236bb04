import FleetModel
import NodeConfig
import NodeTrust

/// The settings of one site: where each value comes from, and what the site's nodes have done with them.
package struct SiteSettings: Codable, Sendable {
    package struct Value: Codable, Sendable {
        package let key: String
        /// Inline TOML.
        package let value: String
        /// `all sites`, `label region=north` or `site`.
        package let origin: String
        /// The origin of the value that takes precedence. Nil if the nodes get this one.
        package let replacedBy: String?
        /// The names of the nodes whose own files or environment set the key.
        package let overriddenBy: [String]
    }

    package struct Node: Codable, Sendable {
        package enum State: String, Codable, Sendable {
            case applied, pending, reverted, invalid, refused, unsupported, unknown
        }

        package let name: String
        package let key: String
        package let state: State
        package let detail: String?
        /// Whether the node overrides more keys than its report could name.
        package let hasMoreOverrides: Bool
    }

    /// Sorted by key, and then with the highest precedence first.
    package let values: [Value]
    package let nodes: [Node]

    /// - Parameter reports: the latest report of each node, by its key.
    init(of site: SiteRecord, in index: InventoryIndex, reports: [String: NodeReport]) {
        let layers = index.settingsLayers(ofSite: site.id, labels: site.labels)
        let members = index.members(.site(site.id)).sorted { $0.node.name < $1.node.name }
        let digest = SettingsLayer.digest(of: layers)
        values = Set(layers.flatMap(\.values.keys)).sorted().flatMap { key -> [Value] in
            let nodes = members.map(\.node).filter {
                reports[$0.key]?.settings?.overridden.contains(key) == true
            }
            let found = layers.reversed().compactMap { layer in layer.values[key].map { (layer.origin, $0) } }
            let rivals = SettingsLayer.limitKeys.contains(key) ? SettingsLayer.limitKeys : [key]
            let highest = layers.last { layer in rivals.contains { layer.values[$0] != nil } }?.origin
            return found.map { origin, value in
                let isReplaced = origin != highest && !Self.isAdditive(found[0].1)
                return Value(
                    key: key, value: value, origin: origin, replacedBy: isReplaced ? highest : nil,
                    overriddenBy: isReplaced ? [] : nodes.map(\.name))
            }
        }
        nodes = members.map { member in
            let report = reports[member.node.key]
            let (state, detail) =
                Self.obstacle(of: member, report) ?? Self.progress(of: report, to: digest)
            return Node(
                name: member.node.name, key: member.node.key, state: state, detail: detail,
                hasMoreOverrides: report?.settings?.hasMoreOverridden == true)
        }
    }

    /// Whether a value is an array of tables, which adds to those of the scopes below it.
    static func isAdditive(_ value: String?) -> Bool { value?.hasPrefix("[{") == true }

    /// Returns a warning for each reason why nodes of these sites apply no settings.
    static func warnings(about sites: [SiteRecord], in index: InventoryIndex, reports: [String: NodeReport])
        -> [String]
    {
        var names: [String: [String]] = [:]
        for member in sites.flatMap({ index.members(.site($0.id)) }) {
            let report = reports[member.node.key]
            guard let reason = obstacle(of: member, report)?.detail ?? missingRoute(in: report) else {
                continue
            }
            names[reason, default: []].append(member.node.name)
        }
        return names.map { "the settings do not apply to \(abridged($1)): \($0)" }.sorted()
    }

    static func abridged(_ names: [String]) -> String {
        names.prefix(5).joined(separator: ", ") + (names.count > 5 ? " and \(names.count - 5) more" : "")
    }

    private static func obstacle(of member: Inventory.Member, _ report: NodeReport?)
        -> (state: Node.State, detail: String?)?
    {
        if member.token == nil {
            return (.unsupported, "the node has not joined with a token; run edgenode join on it")
        }
        guard let report else { return nil }
        if report.sections == nil {
            return (.unsupported, "the node runs release 0.4.0 or earlier; upgrade it")
        }
        return report.settings?.state == .refused
            ? (.refused, "the node's own configuration has fleet.accept_settings = false") : nil
    }

    /// Returns why a node currently gets no new settings.
    private static func missingRoute(in report: NodeReport?) -> String? {
        guard report?.isIndirect == true else { return nil }
        return
            "the node reports only through other nodes; behind a regional parent, upgrade the parent and the node"
    }

    /// - Parameter digest: that of the site's settings.
    private static func progress(of report: NodeReport?, to digest: UInt64) -> (
        state: Node.State, detail: String?
    ) {
        guard let report else { return (.unknown, "the node has not reported") }
        guard let settings = report.settings else {
            return (.unknown, "the node's last report lacks its settings")
        }
        guard settings.digest == digest else { return (.pending, missingRoute(in: report)) }
        switch settings.state {
        case .applied: return (.applied, settings.detail)
        case .onTrial: return (.pending, "the node is testing its connection with the new settings")
        case .reverted: return (.reverted, settings.detail)
        case .invalid: return (.invalid, settings.detail)
        case .refused: return (.refused, settings.detail)
        }
    }
}
