import FleetModel

/// Decides which revision of a rollout one of the site's nodes offers to client nodes.
package struct ReleaseOffer: Sendable {
    package let release: SiteRelease
    /// The revision of `release.decision`.
    package let active: Rollout?
    /// Whether the rollout targets the site. If not, only the client nodes that know it already get the release.
    package let isTargeted: Bool
    private let list: Rollout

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
        var release = SiteRelease(obstacle: Self.obstacle(in: progress, on: view.name))
        var active: Rollout?
        // A local rollback saves the active revision before it switches the tags.
        if let installed, installed.active.revision == settledRevision, installed.active.targets(view.site) {
            release.decision = SiteRelease.Decision(
                installed.order, active: SiteRelease.Revision(installed.active))
            active = installed.active
        }
        self.init(release, active: active, of: list, isTargeted: list.targets(view.site))
    }

    /// The offer of the node that has signed the rollout. It stores the content, but installs nothing.
    /// - Parameter clientRevision: the `id` of the client node's active revision; nil on a new machine, which ignores the
    ///   window of a released revision.
    package init(publishing list: Rollout, clientRevision: UInt64?, _ view: SiteView) {
        guard !list.removed else {
            self.init(removed: list)
            return
        }
        func isOpen(_ revision: Rollout) -> Bool {
            let isNewMachine = clientRevision == nil && revision.promoted
            return isNewMachine || clientRevision == revision.id || view.isOpen(revision.delivery.hours)
        }
        let due = [list, list.releasedRevision].compactMap(\.self).filter {
            $0.targets(view.site) && ($0.promoted || $0.isCanary(view.site))
        }
        let active = due.first(where: isOpen)
        var release = SiteRelease()
        release.decision = active.map {
            SiteRelease.Decision(SiteRelease.Order(newest: $0.id), active: SiteRelease.Revision($0))
        }
        if !list.targets(view.site) {
            release.obstacle = Self.untargeted
        } else if due.first?.id != list.id {
            release.obstacle = "for the canary sites"
        } else if active?.id != list.id {
            release.obstacle = "for the window \(list.delivery.window ?? "")"
        }
        self.init(release, active: active, of: list, isTargeted: !due.isEmpty)
    }

    private init(removed list: Rollout) {
        let decision = SiteRelease.Decision(SiteRelease.Order(newest: list.serial), active: nil)
        self.init(SiteRelease(decision: decision), active: nil, of: list, isTargeted: false)
    }

    private init(_ release: SiteRelease, active: Rollout?, of list: Rollout, isTargeted: Bool) {
        self.release = release
        self.active = active
        self.list = list
        self.isTargeted = isTargeted
    }

    private static let untargeted = "for a revision that targets the site"

    /// The reason for a failure is left out, because it can name any content.
    private static func obstacle(in progress: RolloutProgress, on node: String) -> String? {
        switch progress.state {
        case .complete: nil
        case .waiting: progress.detail ?? "for \(node)"
        case .pending, .fetching: "for \(node) to fetch the newest revision"
        case .failed: "for \(node), where the newest revision has failed"
        case .rolledBack: "for another revision, because the newest one was rolled back on \(node)"
        case .untargeted: untargeted
        }
    }
}
