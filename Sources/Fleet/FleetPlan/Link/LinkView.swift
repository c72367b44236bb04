import FleetModel
import Gossip
import NodeTrust
import Upstream

/// The node as `LinkPlan` sees it at one moment.
package struct LinkView: Sendable {
    package var interval: Duration
    package var isMetered = false
    /// In the order of preference.
    package var uplinks: [Uplink] = []
    /// The further sealed routes to the head office, for the time in which the one among `uplinks` fails.
    package var fallbackUplinks: [Uplink] = []
    /// Whether the node has a parent with a URL.
    package var hasParents = false
    /// Whether the node has joined a site, even if its enrollment is corrupt.
    package var isEnrolled = false
    /// Whether the only uplink is whichever of the site's nodes answers.
    package var isClientNode = false
    /// Nil unless the node has a valid enrollment.
    package var profile: ProfileView?
    package var settings = SettingsView()
    package var names = ParentNamesView()

    /// The entries that a report would have now.
    package var entries: [String: NodeReport.Entry] = [:]
    /// The serials of the signed lists that the node has, by name.
    package var lists: [String: UInt64] = [:]
    /// The names that `[keep]` needs.
    package var keptNames: Set<String>?
    /// The platforms for which the node fetches releases.
    package var platforms: Set<String> = []
    /// The client nodes that a report would vouch for now.
    package var clientNodes: [NodeID: ClientNodeState] = [:]
    /// Whether other nodes report to this one.
    package var isRelay = false
    /// In seconds. It changes only when this machine's clock is set.
    package var clockOffset: Int64 = 0
    /// The polls of neighbors, by the parent's URL.
    package var neighborPolls: [String: NeighborPoll] = [:]

    package init(interval: Duration) { self.interval = interval }
}

/// A neighbor's poll of a parent.
package struct NeighborPoll: Sendable {
    let state: UInt64
    let named: ContinuousClock.Instant?

    /// - Parameter named: when the neighbor last named this node in a request.
    package init(state: UInt64, named: ContinuousClock.Instant?) {
        self.state = state
        self.named = named
    }
}

/// The profile in the active configuration.
package struct ProfileView: Sendable {
    package var hash: [UInt8]
    /// Its hash at a head office node of release 0.4.0.
    package var baseHash: [UInt8]
    /// Whether the node has learned that it was removed from its site.
    package var isRemoved = false
    /// An earlier release has saved the profile without fields that the hash does not cover, such as the node's voucher.
    package var lacksUnhashedFields = false

    package init(hash: [UInt8], baseHash: [UInt8]) {
        self.hash = hash
        self.baseHash = baseHash
    }
}

/// The distributed settings in the active configuration.
package struct SettingsView: Sendable {
    /// The configuration as it would be with the offered settings.
    package struct Candidate: Sendable {
        package var interval = Duration.zero
        /// The keys that the node's own files or environment set too.
        package var overriddenKeys: [String] = []
        /// The keys that are invalid on this node, unless the active configuration ignores them already.
        package var lostKeys: Set<String> = []
        /// Why keys are invalid.
        package var defect: String?
        /// Names the valid settings that have no effect.
        package var ineffective: String?

        package init() {}
    }

    package var isEnrolled = false
    package var acceptsSettings = true
    package var sendsReports = true
    /// Whether the site has other nodes, with which this one takes turns to restart.
    package var hasNeighbors = false
    /// The profile's settings that are in effect.
    package var active: [SettingsLayer] = []
    /// The settings of the active rollouts.
    package var rollouts: SettingsLayer?
    /// Why some of the settings in effect are ignored.
    package var defect: String?
    /// The settings in the profile; nil if they are unknown.
    package var offered: [SettingsLayer]?
    package var candidate = Candidate()

    package init() {}
}

/// What the node knows about the name tables of its parents, including those to which it does not report.
package struct ParentNamesView: Sendable {
    package struct Parent: Sendable {
        let upstream: Upstream
        let isComplete: Bool
        let isCurrent: Bool
        let lastFetch: ContinuousClock.Instant?

        /// - Parameters:
        ///   - isCurrent: whether the last request for the whole table has succeeded.
        ///   - lastFetch: nil if there has been no request under the active configuration.
        package init(
            _ upstream: Upstream, isComplete: Bool, isCurrent: Bool, lastFetch: ContinuousClock.Instant?
        ) {
            self.upstream = upstream
            self.isComplete = isComplete
            self.isCurrent = isCurrent
            self.lastFetch = lastFetch
        }
    }

    package var parents: [Parent] = []
    /// Whether a client has sent a request since the last view.
    package var isBusy = false
    /// Whether the names of a cluster member have changed since the last view.
    package var haveMembersChanged = false

    package init() {}
}
