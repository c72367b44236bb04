import FleetModel
import FleetPages  // keep
import StatusReport

extension NodeReport.Health {
    /// Returns what the head office learns about this node.
    static func measured(by report: NodeStatusReport, storeLimit: Int64?) -> NodeReport.Health {
        let node = report.node
        var health = NodeReport.Health()
        health.version = node.version
        health.setProblems(
            node.activeProblems ?? [], alarms: node.alarmDetails ?? [], lastAlarm: node.alarms.last)
        health.storeLimit = storeLimit
        health.storeBytes = node.notReadyBecause == nil ? node.store.bytes : nil
        health.servedBytes = Int64(report.traffic.servedBytes)
        health.bytesToOtherZones = report.traffic.bytesToOtherZones.map(Int64.init)
        health.wanBytes = report.traffic.lineBytes.map(Int64.init)
        health.linkBytes = report.traffic.linkBytes.map(Int64.init)
        health.uptimeSeconds = node.uptimeSeconds
        health.deltaSavedBytes = report.traffic.layers.map { Int64($0.layerBytes - $0.deltaBytes) }
        health.failedPulls = node.siteProgress?.failedPulls
        return health
    }
}
