import Bandwidth

/// The policy rules and bandwidth limits that rollouts have brought to this node.
package struct DistributedSettings: Sendable, Equatable {
    private(set) var policy: [PolicyEntry] = []
    private(set) var rates: BandwidthSchedule?

    package init() {}

    /// Combines the settings of several rollouts. Their rules apply in order, and the first bandwidth limit counts.
    /// - Throws: `ConfigurationError`, also for any other setting.
    package init(_ texts: [String]) throws(ConfigurationError) {
        // With a parent, rules may name registries that the file does not define.
        let environment = ["HOME": "/", "EDGENODE_UPSTREAM_PARENT": "cluster"]
        let defaults = try NodeConfiguration.parse("", environment: environment).configuration
        for text in texts {
            var parsed = try NodeConfiguration.parse(text, environment: environment, file: "settings")
                .configuration
            policy += parsed.policy
            if parsed.bandwidth.rates != defaults.bandwidth.rates { rates = rates ?? parsed.bandwidth.rates }
            // A webhook's token file would let the signer read files of the site.
            let hasWebhook = parsed.policy.contains { if case .ask = $0.rule.action { true } else { false } }
            (parsed.policy, parsed.bandwidth.rates) = (defaults.policy, defaults.bandwidth.rates)
            guard parsed == defaults, !hasWebhook,
                policy.allSatisfy({ $0.requirements?.files.isEmpty != false })
            else {
                let message =
                    "only [[policy]] rules without a webhook or signers, bandwidth.rate and bandwidth.hours can be distributed"
                throw ConfigurationError(
                    file: "settings", issues: [ConfigurationIssue(.document, key: "", message)])
            }
        }
    }
}

extension NodeConfiguration {
    /// The node's own rules, and then the distributed ones.
    package var effectivePolicy: [PolicyEntry] { policy + (fleet.acceptsSettings ? distributed.policy : []) }

    /// The node's own limits if it has any, and otherwise the distributed ones.
    package var effectiveRates: BandwidthSchedule {
        bandwidth.rates == BandwidthSchedule() && fleet.acceptsSettings
            ? distributed.rates ?? bandwidth.rates : bandwidth.rates
    }
}
