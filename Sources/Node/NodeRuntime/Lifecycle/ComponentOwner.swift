import Synchronization

/// Runs a node's background services, and stops whatever the node has opened, after a failed start as after a signal.
package final class ComponentOwner: Sendable {
    /// The order of stopping. The actions of one stage run concurrently.
    enum Stage: CaseIterable {
        /// Commands and load balancers stop choosing this node.
        case announcements
        /// The responses in progress finish, while the services end.
        case listeners
        /// The files by which commands find the node. The next node creates its own only once it has the store's lock.
        case runFiles
        case cluster
        case clients
        case store
        case auditLog
    }

    package typealias Action = @Sendable () async -> Void

    private let actions = Mutex<[Stage: [Action]]>([:])

    func onStop(at stage: Stage, _ action: @escaping Action) {
        actions.withLock { $0[stage, default: []].append(action) }
    }

    /// Starts services that run until their task is canceled.
    package func run(_ services: [Action]) {
        let task = Task { await Self.runConcurrently(services) }
        onStop(at: .listeners) {
            task.cancel()
            await task.value
        }
    }

    /// Runs each action once, and forgets it.
    package func stop() async {
        for stage in Stage.allCases {
            await Self.runConcurrently(actions.withLock { $0.removeValue(forKey: stage) } ?? [])
        }
    }

    static func runConcurrently(_ actions: [Action]) async {
        await withDiscardingTaskGroup { group in
            for action in actions { group.addTask(operation: action) }
        }
    }
}
