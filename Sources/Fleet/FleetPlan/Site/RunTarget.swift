import Bandwidth
import FleetModel

/// The active revision of a rollout, as it concerns the runner on one machine.
package struct RunTarget: Sendable, Equatable {
    package let revision: SiteRelease.Revision
    /// Whether the rollout is older than this machine, and this is the first content that the machine has of it.
    let isFirstInstall: Bool
    /// False while no program may start, whatever the time.
    package let isOffered: Bool

    /// The target on one of the site's nodes. Its cost grows with the size of the content.
    /// - Parameter list: the newest signed revision; nil if the node has lost it.
    package init(installed: InstalledRollout, list: Rollout?, site: SiteIdentity) {
        revision = SiteRelease.Revision(installed.active, order: installed.order, retry: list?.retry)
        isFirstInstall = installed.isFirstInstall == true
        isOffered = list?.targets(site) == true
    }

    init(_ revision: SiteRelease.Revision, isFirstInstall: Bool, isOffered: Bool) {
        self.revision = revision
        self.isFirstInstall = isFirstInstall
        self.isOffered = isOffered
    }

    /// - Parameter time: the site's local time. While it is unknown, all windows are closed.
    func isOpen(at time: WeekTime?) -> Bool {
        guard let window = revision.window else { return true }
        guard let time, let hours = try? WeekHours(parsing: window) else { return false }
        return hours.contains(time)
    }
}
