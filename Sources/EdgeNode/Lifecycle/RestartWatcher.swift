import FleetSiteJoin
import HeadOfficeSetup
import NodeCluster
import NodeConfig
import Support

/// Waits for the changes that need a restart of the node.
struct RestartWatcher: Sendable {
    enum Reason: Sendable {
        /// The node has joined or left a site, and has this configuration.
        case enrolled(NodeConfiguration)
        /// Without a change, the membership is already saved.
        case clusterChanged(KubernetesMembership.Change?)
        /// The head office has changed a key that is read only at startup.
        case settingsChanged
    }

    let enrollment: EnrollmentWatcher
    let kubernetes: KubernetesMembership?
    let cluster: ClusterRuntime?
    /// Nil if the node has joined a cluster already.
    let headOffice: HeadOfficeWatcher?
    let membership: MembershipWatcher
    let settings: SettingsStore

    /// Returns nil if the task is cancelled.
    func next(reading: @escaping @Sendable () throws -> NodeConfiguration) async -> Reason? {
        await withTaskGroup(of: Reason?.self) { group in
            group.addTask { await enrollment.next(reading: reading).map { .enrolled($0) } }
            group.addTask { await settings.waitForRestartRequest() ? .settingsChanged : nil }
            group.addTask { await membership.waitForChange() ? .clusterChanged(nil) : nil }
            if let kubernetes { group.addTask { await kubernetes.run(cluster).map { .clusterChanged($0) } } }
            if let headOffice {
                group.addTask { await headOffice.waitForCluster() ? .clusterChanged(nil) : nil }
            }
            defer { group.cancelAll() }
            return await group.next() ?? nil
        }
    }
}
