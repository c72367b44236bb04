import Backup
import ContentPolicy
import FeatureSettings
import GoProxyCore
import Hosting
import NodeConfig
import NodeLogging
import NodeRuntime
import ProxyFront

extension NodeRoutes {
    /// Adds the admin calls for bundles, hosted content and backups.
    mutating func addAdminCalls(of hosting: HostingService, for serving: ServingComponents) {
        let persistent = serving.persistent
        let transfers = Result { try ImportExport(serving) }
        let rollouts = parts.compactMap { $0 as? any RolloutCarrier }.first
        adminCalls += AdminHandlers.hosted(
            LocalHostedAdministration(hosting, rollouts: rollouts) { try transfers.get() })
        let backup = BackupResponder(LocalBackupNode(hosting, pins: persistent.pins, audit: persistent.audit))
        adminStreams.merge(backup.streams) { $1 }
    }
}

extension ImportExport {
    fileprivate init(_ serving: ServingComponents) throws {
        let persistent = serving.persistent
        try self.init(
            serving.configuration, store: persistent.store, sums: serving.sums,
            unverified: serving.modules.unverified, deltas: persistent.deltas, key: persistent.nodeKey,
            audit: persistent.audit, logger: persistent.output.logger("import"))
        applyImport = {
            [policy = persistent.contentPolicy, isEnabled = serving.configuration.vulndb.enabled] in
            await policy.applyImport(usesDatabase: isEnabled)
        }
    }
}
