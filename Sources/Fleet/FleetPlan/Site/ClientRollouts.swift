import FleetModel

/// The rollouts of a client node, which follows the site's nodes instead of installing anything.
///
/// The site's nodes activate a revision at different times, and a client node talks to whichever answers. It therefore
/// keeps the latest decision that it has heard, and ignores earlier ones.
package struct ClientRollouts: Sendable {
    private struct Heard: Sendable {
        let release: SiteRelease
        let version: UInt64
    }

    private static let limit = 2 * Rollout.countLimit

    /// The only state that lasts across a restart. A removed rollout stays, so that a node that is behind cannot revive it.
    package private(set) var decisions: [String: SiteRelease.Decision]
    /// The releases of the node that has sent the last reply.
    private var heard: [String: Heard] = [:]

    package init(decisions: [String: SiteRelease.Decision] = [:]) { self.decisions = decisions }

    /// Takes the offers of a reply, which names all of its sender's releases.
    /// - Returns: the offers to download.
    package mutating func takeOffers(_ offers: [String: UInt64]) -> [String: UInt64] {
        heard = heard.filter { offers[$0.key] != nil }
        return offers.filter { heard[$0.key]?.version != $0.value }
    }

    package mutating func record(_ release: SiteRelease, version: UInt64, of name: String) {
        heard[name] = Heard(release: release, version: version)
        guard let decision = release.decision else { return }
        if let known = decisions[name], !decision.follows(known) {
            // The node may name the same revision's images differently by now.
            if decision.active?.id == known.active?.id { decisions[name]?.active = decision.active }
            return
        }
        decisions[name] = decision
        guard decisions.count > Self.limit else { return }
        let ranked = decisions.map { (isActive: $1.active == nil ? 0 : 1, order: $1.order, name: $0) }
        if let oldest = ranked.min(by: <) { decisions[oldest.name] = nil }
    }

    package func activeRevision(of name: String) -> SiteRelease.Revision? { decisions[name]?.active }

    /// Whether the node in use has the active revision too, so that a program can pull it.
    package func isPullable(_ name: String) -> Bool {
        guard let active = activeRevision(of: name) else { return false }
        return heard[name]?.release.decision?.active?.id == active.id
    }

    /// Returns the entries of a report. They leave out the progress of the site's nodes, which report that themselves.
    /// - Parameter runners: the rollouts that have a runner.
    package func entries(runners: Set<String>) -> [String: NodeReport.Entry] {
        var entries: [String: NodeReport.Entry] = [:]
        for name in runners.union(decisions.keys) {
            let active = activeRevision(of: name)
            let isDenied = runners.contains(name) && heard[name]?.release.denied == true
            guard active != nil || isDenied else { continue }
            var progress = isDenied ? Self.denial : RolloutProgress(.complete)
            progress.activeRevision = active?.number
            entries[name] = NodeReport.Entry(serial: active?.id ?? 0, progress)
        }
        return entries
    }

    private static let denial = RolloutProgress(
        .failed,
        "this machine may not pull all of the content; grant it with an [[access.rule]] on the site's nodes")

    /// Returns the progress for this machine's status: a rollout is complete if the newest revision is the active one.
    /// - Parameters:
    ///   - entries: those of a report, with the runners' status.
    ///   - isConnected: whether one of the site's nodes has accepted the last report.
    package func progress(of entries: [String: NodeReport.Entry], isConnected: Bool) -> [String:
        RolloutProgress]
    {
        var all = entries.mapValues(\.progress)
        for name in Set(heard.keys).union(all.keys) {
            guard let obstacle = obstacle(to: name, isConnected: isConnected) else { continue }
            var progress = all[name] ?? RolloutProgress(.complete)
            guard progress.state == .complete else { continue }
            progress.state = .waiting
            progress.detail = obstacle
            all[name] = progress
        }
        return all
    }

    private func obstacle(to name: String, isConnected: Bool) -> String? {
        let release = heard[name]?.release
        guard activeRevision(of: name) != nil else { return release?.obstacle }
        guard isConnected else { return "for one of the site's nodes to answer" }
        if let obstacle = release?.obstacle { return obstacle }
        return isPullable(name) ? nil : "for the site's nodes to agree on the active revision"
    }
}
