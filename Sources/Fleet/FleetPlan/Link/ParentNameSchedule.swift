import Upstream

/// Decides when the node polls the name tables of its parents. `UplinkPlan` fetches the changes that a parent announces.
struct ParentNameSchedule: Sendable {
    /// The pause between polls while no parent has sent a complete table.
    private static let coldPause = Duration.seconds(2)
    private static let busyPause = Duration.seconds(10)
    private static let idlePause = Duration.seconds(60)

    private var polling: Set<Upstream> = []

    mutating func finishPoll(of parent: Upstream) { polling.remove(parent) }

    /// - Parameter announcing: the uplinks that announce changes. Such a parent is polled only until it has sent a
    ///   whole table.
    mutating func advance(announcing: [Uplink], _ step: inout LinkStep) {
        let names = step.view.names
        for parent in names.parents where !polling.contains(parent.upstream) {
            let isAnnouncing = announcing.contains { $0.upstream == parent.upstream }
            if isAnnouncing, parent.isCurrent, parent.isComplete { continue }
            if let last = parent.lastFetch, !step.hasReached(last + Self.pause(for: names)) { continue }
            polling.insert(parent.upstream)
            step.add(.pollNames(parent.upstream))
        }
    }

    private static func pause(for names: ParentNamesView) -> Duration {
        // The member whose names have changed may be a parent.
        if names.haveMembersChanged { return .zero }
        guard names.parents.contains(where: \.isComplete) else { return coldPause }
        return names.isBusy ? busyPause : idlePause
    }
}
