import ClientJoin
import NodeCluster
import NodeConfig
import Support

/// Waits for the changes that need a restart of the node.
package struct RestartWatcher: Sendable {
    package enum Reason: Sendable {
        /// The node has joined or left a site, and has this configuration.
        case enrolled(NodeConfiguration)
        /// Without a change, the membership is already saved.
        case clusterChanged(KubernetesMembership.Change?)
        /// The head office has changed a key that is read only at startup.
        case settingsChanged
    }

    /// Returns nil if its task is canceled.
    package typealias Trigger = @Sendable () async -> Reason?

    package let enrollment: EnrollmentWatcher
    package let kubernetes: KubernetesMembership?
    package let cluster: ClusterRuntime?
    package let membership: MembershipWatcher
    package let others: [Trigger]

    /// Returns nil if the task is cancelled.
    package func next(reading: @escaping @Sendable () throws -> NodeConfiguration) async -> Reason? {
        await withTaskGroup(of: Reason?.self) { group in
            group.addTask { await enrollment.next(reading: reading).map { .enrolled($0) } }
            group.addTask { await membership.waitForChange() ? .clusterChanged(nil) : nil }
            if let kubernetes { group.addTask { await kubernetes.run(cluster).map { .clusterChanged($0) } } }
            for trigger in others { group.addTask(operation: trigger) }
            defer { group.cancelAll() }
            return await group.next() ?? nil
        }
    }
}
