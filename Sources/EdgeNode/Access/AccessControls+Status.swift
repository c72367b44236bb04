import ContentPolicy
import NodeConfig
import StatusReport

extension AccessControls {
    /// The state of the data on which logins and the policy depend.
    var checks: [NodeStatus.Check] {
        let disabled: [NodeStatus.Check] = (identity?.disabledProviders ?? []).map { name in
            NodeStatus.Check(
                name: "oidc \(name)", summary: "disabled",
                problem:
                    "the provider \(name) is disabled, because its claims do not name your organization; run edgenode config check"
            )
        }
        let enabled: [NodeStatus.Check] = (identity?.health ?? []).map { name, hasKeys, failure in
            NodeStatus.Check(
                name: "oidc \(name)",
                summary: hasKeys
                    ? failure == nil ? "keys are current" : "using the last known keys" : "no keys yet",
                problem: hasKeys ? nil : failure.map { "no token of \(name) can be checked: \($0)" })
        }
        return disabled + enabled
    }
}

extension ContentPolicy {
    func checks(_ configuration: NodeConfiguration) -> [NodeStatus.Check] {
        (configuration.vulndb.enabled ? [mirror.check(configuration.vulndb)] : [])
            + (configuration.policy.contains { $0.requirements?.isReportOnly == true }
                ? [reportCheck] : [])
    }
}
