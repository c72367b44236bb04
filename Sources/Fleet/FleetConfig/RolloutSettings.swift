import Bandwidth
import NodeConfig
import NodeTrust

/// The policy rules and bandwidth limits of `rollout create --settings`. Whoever may create a rollout can set them, so
/// they are fewer than the keys that a site's profile may have.
package struct RolloutSettings: Sendable {
    /// Inline tables.
    private var rules: [String] = []
    private var limits: [String: String] = [:]

    package var hasLimits: Bool { !limits.isEmpty }

    /// - Throws: `ConfigurationError`, also for any other setting.
    package init(_ text: String) throws(ConfigurationError) {
        let source = try ConfigurationSource.ofAnySite(text, file: "settings", sections: .ofSite)
        var parsed = try source.parse().configuration
        let root = source.root
        rules = (root.node(at: [PolicyEntry.tableName])?.tables ?? []).map {
            $0.value.inlineText
        }
        if parsed.bandwidth.rates != BandwidthSchedule() {
            let table =
                root.node(at: [BandwidthSettings.tableName]) ?? root.node(at: [BandwidthSettings.reportName])
            for name in ["rate", "hours"] {
                limits["bandwidth." + name] = table?.node(at: [name]).map {
                    $0.value.inlineText
                }
            }
        }
        // A webhook's token file would let the signer read files of the site.
        let needsFiles = parsed.policy.contains { entry in
            if case .ask = entry.rule.action { true } else { entry.requirements?.files.isEmpty == false }
        }
        parsed.policy = []
        parsed.bandwidth.rates = BandwidthSchedule()
        guard !needsFiles,
            parsed == (try ConfigurationSource.ofAnySite("", sections: .ofSite).parse().configuration)
        else {
            let message =
                "only [[policy]] rules without a webhook or signers, bandwidth.rate and bandwidth.hours can be distributed "
                + "with a rollout; use edgenode site config for other keys"
            throw ConfigurationError(
                file: "settings", issues: [ConfigurationIssue(.document, key: "", message)])
        }
    }

    /// Combines the settings of several rollouts. Returns nil if there are none.
    /// - Parameters:
    ///   - rules: the texts whose rules apply, in order.
    ///   - limits: the texts of which the first bandwidth limit applies.
    package static func layer(rules: [String], limits: [String]) throws(ConfigurationError) -> SettingsLayer?
    {
        var values: [String: String] = [:]
        for text in limits where values.isEmpty { values = try RolloutSettings(text).limits }
        var tables: [String] = []
        for text in rules { tables += try RolloutSettings(text).rules }
        if !tables.isEmpty { values[PolicyEntry.tableName] = "[" + tables.joined(separator: ", ") + "]" }
        return values.isEmpty ? nil : SettingsLayer(origin: "rollouts", values: values)
    }
}
