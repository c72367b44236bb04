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

    /// This and `initial` last across a restart. A removed rollout stays, so that a node that is behind cannot revive it.
    package private(set) var decisions: [String: SiteRelease.Decision]
    /// The rollouts that are older than this machine and still have their first content; nil before the first reply.
    package private(set) var initial: Set<String>?
    /// The releases of the node that has sent the last reply.
    private var heard: [String: Heard] = [:]

    package init(decisions: [String: SiteRelease.Decision] = [:], initial: Set<String>? = nil) {
        self.decisions = decisions
        self.initial = initial
    }

    /// Takes the offers of a reply, which names all of its sender's releases.
    /// - Returns: the offers to download.
    package mutating func takeOffers(_ offers: [String: UInt64]) -> [String: UInt64] {
        if initial == nil { initial = Set(offers.keys).subtracting(decisions.keys) }
        heard = heard.filter { offers[$0.key] != nil }
        return offers.filter { heard[$0.key]?.version != $0.value }
    }

    package mutating func record(_ release: SiteRelease, version: UInt64, of name: String) {
        heard[name] = Heard(release: release, version: version)
        if let decision = release.latestDecision { follow(decision, of: name) }
        guard let known = decisions[name] else { return }
        // A node with an earlier list may not know yet that the rollout targets the site.
        let hasLapsed = release.denied == true || release.untargeted.map { $0 >= known.order.newest } == true
        decisions[name]?.hasLapsed = hasLapsed ? true : nil
    }

    private mutating func follow(_ decision: SiteRelease.Decision, of name: String) {
        if let known = decisions[name], !decision.follows(known) {
            // The node may name the same revision's images differently by now, or pass on a retry.
            guard decision.active?.id == known.active?.id else { return }
            decisions[name]?.active = decision.active
            if decision.order == known.order { decisions[name]?.rank = decision.rank ?? known.rank }
            // A node that has not heard of a rollback at the site still names the window.
            decisions[name]?.active?.window = known.active?.window
            return
        }
        if let known = decisions[name], known.active?.content != decision.active?.content {
            initial?.remove(name)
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

    /// Whether the node in use has signed the rollout, and so serves its own tags.
    package func usesSigner(of name: String) -> Bool { heard[name]?.release.signer == true }

    /// Returns nil if no revision is active. A program that could not pull would fail, and stop a canary, so it starts
    /// only while the revision is pullable.
    package func runTarget(of name: String) -> RunTarget? {
        activeRevision(of: name).map {
            RunTarget($0, isFirstInstall: initial?.contains(name) == true, isOffered: isPullable(name))
        }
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
            // The head office learns from the serial whether a failure is older than its retry.
            let serial = max(active?.id ?? 0, active?.retry ?? 0)
            entries[name] = NodeReport.Entry(serial: serial, progress)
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
            if isConnected, isPullable(name), heard[name]?.release.rolledBack == true {
                progress.isRestored = true
            }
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
