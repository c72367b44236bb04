import FleetModel

/// Decides which revision of a rollout one of the site's nodes offers to client nodes.
package struct ReleaseOffer: Sendable {
    /// The revision of `release.latestDecision`.
    package let active: Rollout?
    /// The order of that decision; nil if there is none.
    package let order: SiteRelease.Order?
    package let obstacle: String?
    /// Whether the rollout targets the site. If not, only the client nodes that know it already get the release.
    package let isTargeted: Bool
    /// False while the node has not checked that the revision can be pulled.
    package private(set) var isChecked = true
    private let list: Rollout
    private var precedence: TagPrecedence?
    private var isRolledBack = false
    private var isOfSigner = false

    package var retry: UInt64? { list.retry }

    /// Its cost grows with the size of the content.
    package var release: SiteRelease {
        let revision = active.map { SiteRelease.Revision($0, order: order, retry: retry) }
        let decision = order.map { SiteRelease.Decision($0, active: revision, rank: precedence?.rank) }
        var release = SiteRelease(decision: isChecked ? decision : nil, obstacle: obstacle)
        if !isChecked { release.unchecked = decision }
        if !isTargeted, !list.removed { release.untargeted = list.serial }
        if isRolledBack { release.rolledBack = true }
        if isOfSigner { release.signer = true }
        return release
    }

    /// The content that a client node must be allowed to pull in order to learn of the release.
    package var content: Rollout.Content { active?.content ?? list.namedContent }

    /// The offer of a node that installs the rollout.
    /// - Parameters:
    ///   - list: the newest signed revision.
    ///   - settledRevision: the revision that was active at the end of the node's last attempt.
    ///   - progress: the node's progress with `list`, without its own runner.
    package init(
        installing list: Rollout, installed: InstalledRollout?, settledRevision: Int?,
        progress: RolloutProgress, _ view: SiteView
    ) {
        guard !list.removed else {
            self.init(removed: list)
            return
        }
        let isTargeted = list.targets(view.site)
        let offered = isTargeted && installed?.active.targets(view.site) == true ? installed : nil
        self.init(
            offered?.active, order: offered?.order, obstacle: Self.obstacle(in: progress, on: view.name),
            of: list, isTargeted: isTargeted)
        // A rollback is saved before the node has fetched its target.
        isChecked = offered == nil || offered?.active.revision == settledRevision
        precedence = offered?.tagPrecedence
        isRolledBack = progress.state == .rolledBack
    }

    /// The offer of the node that has signed the rollout. It stores the content, but installs nothing.
    /// - Parameter clientRevision: the serial in the client node's report; nil on a new machine, which ignores the window
    ///   of a released revision.
    package init(publishing list: Rollout, clientRevision: UInt64?, _ view: SiteView) {
        guard !list.removed else {
            self.init(removed: list)
            return
        }
        func isOpen(_ revision: Rollout) -> Bool {
            let isNewMachine = clientRevision == nil && revision.promoted
            return isNewMachine || clientRevision ?? 0 >= revision.id || view.isOpen(revision.delivery.hours)
        }
        let due = [list, list.releasedRevision].compactMap(\.self).filter {
            $0.targets(view.site) && ($0.promoted || $0.isCanary(view.site))
        }
        let active = due.first(where: isOpen)
        var obstacle: String?
        if !list.targets(view.site) {
            obstacle = SiteRelease.untargetedObstacle
        } else if due.first?.id != list.id {
            obstacle = "for the canary sites"
        } else if active?.id != list.id {
            obstacle = "for the window \(list.delivery.window ?? "")"
        }
        self.init(
            active, order: active.map { SiteRelease.Order(newest: $0.id) }, obstacle: obstacle, of: list,
            isTargeted: !due.isEmpty)
        precedence = active.map { TagPrecedence(of: $0) }
        isOfSigner = true
    }

    private init(removed list: Rollout) {
        self.init(
            nil, order: SiteRelease.Order(newest: list.serial), obstacle: nil, of: list, isTargeted: false)
    }

    private init(
        _ active: Rollout?, order: SiteRelease.Order?, obstacle: String?, of list: Rollout, isTargeted: Bool
    ) {
        self.active = active
        self.order = order
        self.obstacle = obstacle
        self.list = list
        self.isTargeted = isTargeted
    }

    /// The reason for a failure is left out, because it can name any content.
    private static func obstacle(in progress: RolloutProgress, on node: String) -> String? {
        switch progress.state {
        case .complete: nil
        case .waiting: progress.detail ?? "for \(node)"
        case .pending, .fetching: "for \(node) to fetch the newest revision"
        case .failed: "for \(node), where the newest revision has failed"
        case .rolledBack: SiteRelease.rolledBackObstacle + node
        case .untargeted: SiteRelease.untargetedObstacle
        }
    }
}
