import ContentPolicy
import NodeConfig
import StatusReport

extension AccessControls {
    package static func checkName(ofProvider name: String) -> String { "oidc \(name)" }

    /// The state of the data on which logins and the policy depend.
    package var checks: [NodeStatus.Check] {
        let disabled: [NodeStatus.Check] = (identity?.disabledProviders ?? []).map { name in
            NodeStatus.Check(name: Self.checkName(ofProvider: name), summary: "disabled")
        }
        let enabled: [NodeStatus.Check] = (identity?.health ?? []).map { name, hasKeys, failure in
            NodeStatus.Check(
                name: Self.checkName(ofProvider: name),
                summary: hasKeys
                    ? failure == nil ? "keys are current" : "using the last known keys" : "no keys yet")
        }
        return disabled + enabled
    }
}

extension ContentPolicy {
    package func checks(_ configuration: NodeConfiguration) -> [NodeStatus.Check] {
        (configuration.vulndb.enabled ? [mirror.check] : [])
            + (configuration.policy.contains { $0.requirements?.isReportOnly == true }
                ? [reportCheck] : [])
    }
}
