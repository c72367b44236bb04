import FleetConfig
import FleetPlan
import NodeConfig

extension SettingsView {
    init(_ configuration: NodeConfiguration) {
        self.init()
        let distributed = configuration.distributed
        isEnrolled = configuration.enrollment != nil || configuration.clientEnrollment != nil
        acceptsSettings = configuration.fleet.acceptsSettings
        sendsReports = configuration.fleet.reports
        hasNeighbors = (configuration.siteProfile?.site.nodes.count ?? 0) > 1
        active = distributed.layers.profile
        rollouts = distributed.layers.rollouts
        defect = distributed.problem
        offered = configuration.offeredSettings

        let next = acceptsSettings ? configuration.applying(profile: offered ?? active) : configuration
        candidate.interval = next.fleet.interval
        candidate.overriddenKeys = next.distributed.overriddenKeys
        candidate.lostKeys = next.distributed.ignoredKeys.subtracting(distributed.ignoredKeys)
        candidate.defect = next.distributed.problem
        candidate.ineffective = next.distributed.ineffective
    }
}
