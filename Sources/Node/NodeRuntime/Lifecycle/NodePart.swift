import NodeConfig
import Problems
import StatusReport

/// A feature's share of a running node. A part implements only what it needs.
package protocol NodePart: Sendable {
    /// Adds to the routes of one configuration. The node calls it for each of its listeners.
    func addRoutes(to routes: inout NodeRoutes, for serving: ServingComponents)

    /// Adds to the status. Problems need no method, because components set them through their loggers.
    func addStatus(to status: inout NodeStatus) async

    /// Nil unless the part keeps contact with a head office.
    var site: (any SiteState)? { get }

    /// The last step before the node listens.
    func prepareToServe() async

    /// Runs the part's background services until the task is canceled.
    func run(in node: RunningNode) async

    /// Runs those of one configuration until the task is canceled.
    func maintain(_ serving: ServingComponents) async

    /// Each returns when the node has to restart, or with nil if its task is canceled.
    var restartTriggers: [RestartWatcher.Trigger] { get }

    /// The first step of a reload, before `next` serves. An error refuses its configuration.
    func prepare(_ next: ServingComponents) async throws

    /// Follows a change of the node. It must not wait.
    func handle(_ event: NodeEvent)

    /// The last step of a reload.
    func finishReload(_ configuration: NodeConfiguration) async
}

extension NodePart {
    package var site: (any SiteState)? { nil }
    package func prepareToServe() async {}
    package var restartTriggers: [RestartWatcher.Trigger] { [] }
    package func maintain(_ serving: ServingComponents) async {}
    package func prepare(_ next: ServingComponents) async throws {}
    package func handle(_ event: NodeEvent) {}
    package func finishReload(_ configuration: NodeConfiguration) async {}
}

/// What the cache learns from a node's contact with its head office.
package protocol SiteState: Sendable {
    /// By a parent's name, why the last report to it failed, or nil if it succeeded.
    var parentOutages: [String: String?] { get }
    var hasOutage: Bool { get }
    /// The registries from which clients pull the images of rollouts.
    var rolloutRegistries: Set<String> { get }

    /// Repeats the site's problems in the status.
    func addProblems(from snapshot: ProblemRegistry.Snapshot, to status: inout NodeStatus)
}
