import FleetModel
import FleetPlan
import NodeConfig
import Problems
import Support
import Upstream

/// The operations of the link that reach beyond the fleet's components. None of them decides when it runs.
package protocol LinkHost: Sendable {
    /// Counts the changes to the node's problems and alarms.
    var problemChanges: Watched<Int> { get }
    func measureHealth() async -> NodeReport.Health

    /// Resets the flags of the view that it returns.
    func viewNames() -> ParentNamesView
    /// - Parameter isAnnounced: whether the table has changed, so that a request in flight may be too old.
    func fetchNames(of parent: Upstream, isAnnounced: Bool) async

    /// Whether the node has learned of its removal, and its active profile does not say so yet.
    var isNotifiedOfRemoval: Bool { get }
    func perform(_ operation: ProfileOperation) async throws -> ProfileResult
    /// Saves and applies the labels, the time zone and the nodes that a neighbor has from the head office.
    func adopt(_ profile: NeighborState.Profile) async throws
    /// Returns a problem if the node's certificate has none of its addresses.
    func checkCertificate() async -> Problem?

    /// The plan with which the node has started, and the content of its file.
    var settings: (plan: SettingsPlan, written: SavedSettings) { get }
    /// Keeps the plan for a restart.
    func keep(_ plan: SettingsPlan)
    func perform(_ operation: SettingsOperation) async throws -> SettingsResult
    func restart()
}
