import FleetModel
import Problems

/// What the rest of the node may know about the link.
package struct LinkStatus: Sendable, Equatable {
    /// The outcome of the last report to an uplink.
    package enum Contact: Sendable, Equatable {
        case accepted
        case unreachable(String)
        case refused(String)
        /// The uplink runs a release that takes no reports, or no sealed ones.
        case unsupported

        /// Nil if the uplink has responded at all.
        package var outage: String? { if case .unreachable(let reason) = self { reason } else { nil } }
    }

    /// A session with a parent that the site's nodes can share.
    package struct Session: Sendable, Equatable {
        package let state: UInt64
        /// False if a neighbor polls for this node.
        package let isPolled: Bool
    }

    /// The uplinks in use, in the order of preference.
    package var uplinks: [Uplink] = []
    /// The uplinks to which a report has been sent, and whose offered lists have been stored.
    package var contacts: [Uplink: Contact] = [:]
    /// By `Uplink.sessionName`.
    package var sessions: [String: Session] = [:]
    /// The lists that were offered but not accepted, by name.
    package var rejections: [String: ListRejection] = [:]
    /// What the node has done with the settings of its profile. Nil unless it is enrolled.
    package var settings: SettingsReport?
    /// A node whose link has not started yet may be in the middle of a restart.
    package var restart = RestartStatus(.restarting)
    /// Whether the last reply to this client node has said that the site cannot reach an upstream.
    package var hasOutageAtSite = false
    package var acceptedReports = 0
    package var problems: [Problem] = []

    package init() {}
}
