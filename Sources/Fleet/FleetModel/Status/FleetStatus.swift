import Problems
import StatusModel

/// The sites and rollouts as the head office sees them: the JSON of `GET /api/v1/fleet`.
package struct FleetStatus: Codable, Sendable, Equatable {
    package enum State: String, Codable, Sendable, CaseIterable {
        /// No report has arrived for four intervals.
        case offline
        case problem
        /// A site in the inventory or a cluster member that has never reported, or whose list of client nodes is missing.
        case unknown
        case ok
    }

    package struct Node: Codable, Sendable, Equatable {
        package var key: String
        package var name: String
        package var state: State
        package var lastSeenSeconds: Int?
        package var health: NodeReport.Health?
        /// How far the node's clock is ahead of this one's.
        package var clockSkewSeconds: Int?
        package var timeZone: String?
        /// Where the site's other nodes reach this one, as `host:port`. Nil for callers that may not read messages.
        package var address: String?
        /// Whether several machines have used the key.
        package var cloned: Bool?
        /// The problems that the head office has detected. They name no content.
        package var observedProblems: [Problem]?
        /// The text and the remedy of each of `observedProblems`.
        package var warnings: [String]?
    }

    package struct Site: Codable, Sendable, Equatable {
        package var name: String
        package var labels: [String]
        package var state: State
        package var lastSeenSeconds: Int?
        package var nodes: [Node]
        /// The progress of each rollout that targets the site.
        package var rollouts: [String: RolloutProgress]
        /// Whether the inventory has the site. Nil without a readable inventory.
        package var enrolled: Bool?
        package var timeZone: String?
        /// Nil if the site has none.
        package var clientNodes: ClientNodes?

        package var versions: [String] { Set(nodes.compactMap(\.health?.version)).sorted() }
        package var alarms: Int { nodes.reduce(0) { $0 + ($1.health?.alarms ?? 0) } }

        /// The pulls that have failed recently at the nodes that are online.
        package var failedPulls: [FailedPull] {
            nodes.filter { $0.state != .offline }.flatMap { $0.health?.failedPulls ?? [] }
        }

        /// Sums a figure over the nodes. Returns nil if none reports it.
        package func total(_ figure: KeyPath<NodeReport.Health, Int64?>) -> Int64? {
            let known = nodes.compactMap { $0.health?[keyPath: figure] }
            return known.isEmpty ? nil : known.reduce(0, +)
        }

        /// Nil if no node has reported its traffic.
        package var usage: WANUsage? { WANUsage(nodes.compactMap(\.health)) }
    }

    package struct Summary: Codable, Sendable, Equatable {
        package var name: String
        package var revision: Int
        /// Seconds since 1970.
        package var created: Int64
        package var restores: Int?
        package var delivery: Rollout.Delivery
        package var promoted: Bool
        /// Each with its digest. Nil for callers that may not read all names.
        package var images: [String]?
        /// The tags of the recent revisions. Nil for the same callers.
        package var tags: [ReleaseTag]?
        package var modules: Int
        /// The number of targeted sites, and of those in each state.
        package var sites: Int
        package var states: [String: Int]
        /// The sums over the sites that report both figures.
        package var wanBytes: Int64?
        package var plainBytes: Int64?
        /// True if `wanBytes` includes a site that counts only content, as release 0.4.0 does; otherwise nil.
        package var wanIsPartial: Bool?
        /// The rest of the canary time, while all canaries are complete.
        package var canarySecondsLeft: Int?
        /// What this node has of the content. Nil unless it is a head office node of the rollout.
        package var stock: RolloutStock?

        package var complete: Int { states[RolloutProgress.State.complete.rawValue] ?? 0 }

        package func isCanary(_ site: Site) -> Bool {
            delivery.canaries.contains { $0.matches(SiteIdentity(name: site.name, labels: site.labels)) }
        }

        /// The summary without the names of content.
        package var hidingContent: Summary {
            var view = self
            view.images = nil
            view.tags = nil
            view.stock = stock?.hidingContent
            return view
        }
    }

    /// A node that reports, but does not count until it is adopted. All but the key and the address are its claims.
    package struct Candidate: Codable, Sendable, Equatable {
        package var site: String
        package var name: String
        package var key: String
        package var labels: [String]
        package var address: String?
        package var lastSeenSeconds: Int
    }

    package var sites: [Site] = []
    package var rollouts: [Summary] = []
    /// Nil without an inventory.
    package var candidates: [Candidate]?
    /// Nil if there are none.
    package var refused: [RefusedNode]?
    /// The number of awaited nodes that `refused` leaves out because they claim a known site. Nil if there are none.
    package var hiddenAwaited: Int?
    /// After a restore: how long running sites may still need to report. Until then, no rollout counts as complete.
    package var restoreSecondsLeft: Int?
    /// Nil in normal operation.
    package var recovery: Recovery?

    package init() {}

    /// The status without text that can name content, and without the addresses of nodes.
    package func hidingMessages(behind placeholder: String) -> FleetStatus {
        var view = self
        view.rollouts = rollouts.map(\.hidingContent)
        view.recovery?.hide(behind: placeholder) { _ in true }
        for index in (candidates ?? []).indices { view.candidates?[index].address = nil }
        for index in (refused ?? []).indices { view.refused?[index].address = nil }
        for (index, site) in sites.enumerated() {
            for (number, node) in site.nodes.enumerated() {
                view.sites[index].nodes[number].address = nil
                view.sites[index].nodes[number].health = node.health?.hidingMessages(behind: placeholder)
            }
            view.sites[index].clientNodes = site.clientNodes?.hidingMessages(behind: placeholder)
            view.sites[index].rollouts = site.rollouts.mapValues { $0.hidingFailure(behind: placeholder) }
        }
        return view
    }
}
