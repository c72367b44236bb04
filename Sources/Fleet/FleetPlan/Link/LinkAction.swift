import FleetModel
import NodeConfig
import NodeTrust
import Upstream

/// What `LinkPlan` asks its driver to do. An action that has a result names the event that returns it.
package enum LinkAction: Sendable {
    package enum LogLevel: Sendable { case notice, warning, error }

    /// Start to forward the reports of other nodes to a new uplink.
    case open(Uplink)
    /// Cancel everything that concerns an uplink.
    case close(Uplink)
    /// Results in `.uplink`. An uplink has one operation at a time.
    case uplink(Uplink, UplinkOperation)
    case cancelPoll(Uplink)
    /// Results in `.profile`.
    case profile(ProfileOperation)
    /// Check that the node's certificate has its address.
    case checkCertificate
    /// Results in `.settings`.
    case settings(SettingsOperation)
    /// Ask the site's other nodes for their `LinkStatus.restart`, once this step's status is published. Results in
    /// `.neighborsAnswered`.
    case askNeighborsAboutRestart
    /// Stop the node and start the program again with `LinkPlan.settings`.
    case restart
    /// Results in `.healthMeasured`.
    case measureHealth
    /// Results in `.namesPolled`.
    case pollNames(Upstream)
    /// Retry the installations and the checks of neighbors that an outage has held up.
    case resumeAfterOutage
    /// Let windows open by this machine's clock, unless a reply has had the head office's time.
    case stopWaitingForTime
    case log(LogLevel, String)
}

package enum UplinkOperation: Sendable, Equatable {
    case report(ReportRequest)
    /// Upload the signed lists of these rollouts.
    case returnLists([String])
    /// Download the signed lists with these names and serials. There may be none.
    case fetchLists([String: UInt64])
    /// Download the parent's name table, whose version has changed.
    case fetchNames
    case poll(Poll)
}

/// What the plan decides about the content of a report.
package struct ReportRequest: Sendable, Equatable {
    /// Whether the node gets no hash of a profile in any reply. Only the head office sends one.
    package let lacksProfileHash: Bool
    let repeatsNames: Bool
    let reportedNames: Set<String>?

    /// Whether the report lists the names in use, if these are the current ones.
    package func includes(namesInUse names: Set<String>?) -> Bool { repeatsNames || names != reportedNames }
}

package enum ProfileOperation: Sendable, Equatable {
    /// Download and save the profile.
    case download
    /// The same without the distributed proxy, because a correction cannot arrive through one that has failed.
    case downloadWithoutProxy
    /// Download the profile only if the head office has reissued its CA.
    case checkAuthority
    /// Reload the configuration with the saved profile.
    case apply
}

package enum SettingsOperation: Sendable, Equatable {
    case save(SavedSettings)
    /// Try a new connection to the head office with these settings, without applying them.
    case probe([SettingsLayer], within: Duration)
    case apply([SettingsLayer])
}
