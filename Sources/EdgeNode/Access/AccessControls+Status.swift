import ContentPolicy
import NodeConfig
import StatusReport

extension AccessControls {
    /// The state of the data on which logins and the policy depend.
    var checks: [NodeStatus.Check] {
        (identity?.health ?? []).map { name, hasKeys, failure in
            NodeStatus.Check(
                name: "oidc \(name)",
                summary: hasKeys
                    ? failure == nil ? "keys are current" : "using the last known keys" : "no keys yet",
                problem: hasKeys ? nil : failure.map { "no token of \(name) can be checked: \($0)" })
        }
    }
}

extension ContentPolicy {
    func checks(_ configuration: NodeConfiguration) -> [NodeStatus.Check] {
        (configuration.vulndb.enabled ? [mirror.check(configuration.vulndb)] : [])
            + (configuration.effectivePolicy.contains { $0.requirements?.isReportOnly == true }
                ? [reportCheck] : [])
    }
}
