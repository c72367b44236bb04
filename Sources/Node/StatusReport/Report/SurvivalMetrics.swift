import Support
import Synchronization

/// The survival figure. A node outside a cluster has none of these series, and the amounts are omitted while the
/// content of some node is unknown.
public final class SurvivalMetricsFamily: Metric {
    private let survival = Mutex<NodeStatus.Survival?>(nil)

    public init() {}

    package func update(_ survival: NodeStatus.Survival?) { self.survival.withLock { $0 = survival } }

    public func render(into text: inout String) {
        guard let survival = survival.withLock({ $0 }) else { return }
        MetricText.family(
            "edgenode_survival_known", "1 if the content of all nodes of the site is counted, 0 otherwise.",
            [([], survival.isKnown ? 1 : 0)], into: &text)
        guard survival.isKnown, let surviving = survival.surviving else { return }
        let states =
            [("survives", surviving)]
            + NodeStatus.Survival.Reason.allCases.map { reason in
                let gap = survival.atRisk.first { $0.reason == reason.rawValue }
                return (reason.rawValue, .init(bytes: gap?.bytes ?? 0, names: gap?.names ?? 0))
            }
        let meaning = "by whether they survive an outage and the loss of one node, or why they do not."
        MetricText.family(
            "edgenode_survival_bytes", "Bytes of the site's distinct content, \(meaning)",
            states.map { ([("state", $0)], $1.bytes) }, into: &text)
        MetricText.family(
            "edgenode_survival_names", "Tags, module files and other names of the site, \(meaning)",
            states.map { ([("state", $0)], $1.names) }, into: &text)
    }
}
