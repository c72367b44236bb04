import FleetModel
import FleetProblems
import NodeConfig
import NodeTrust
import Problems

/// What a node says about its distributed settings.
extension SettingsPlan {
    /// Updates `problem`, and returns the section of the node's reports. That is nil unless the node is enrolled.
    mutating func publish(_ view: SettingsView) -> SettingsReport? {
        let report = report(in: view)
        switch (report?.state, report?.detail) {
        case (.reverted?, let reason?):
            problem = Problem(.settingsReverted, ["reason": reason])
        case (.invalid?, let reason?):
            problem = Problem(.settingsInvalid, ["reason": reason])
        case (.onTrial?, _) where saved.failure?.count != 1:
            // The problem lasts while the same settings are tried again.
            break
        default:
            problem = view.defect.map { Problem(.settingsIgnored, ["reason": $0]) }
        }
        return report
    }

    /// Returns why the offered settings would lose a setting that the node has now, or nil.
    func conflict(in view: SettingsView) -> String? {
        let present = base + [view.rollouts].compactMap(\.self)
        let losesSetting = present.contains { !view.candidate.lostKeys.isDisjoint(with: $0.values.keys) }
        return losesSetting ? view.candidate.defect : nil
    }

    private func report(in view: SettingsView) -> SettingsReport? {
        guard view.isEnrolled else { return nil }
        let digest = SettingsLayer.digest(of: view.offered ?? layers)
        guard view.acceptsSettings else { return SettingsReport(state: .refused, digest: digest) }
        let candidate = view.candidate
        var report = SettingsReport(state: .onTrial, digest: digest, overridden: candidate.overriddenKeys)
        if trial != nil { return report }
        if digest == SettingsLayer.digest(of: base) {
            report.detail = candidate.defect ?? candidate.ineffective
            report.state = candidate.defect == nil ? .applied : .invalid
        } else if let reason = conflict(in: view) {
            report.detail = reason
            report.state = .invalid
        } else if let failure = saved.failure, failure.digest == digest {
            report.detail = failure.reason
            report.state = .reverted
        }
        return report
    }
}
