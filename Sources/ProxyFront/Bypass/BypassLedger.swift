import Problems

/// Decides, by source, whether pulls keep going past the node (Sources/Node/client-nodes.md). It has no clock and does no
/// I/O.
package struct BypassLedger: Sendable {
    package typealias Instant = ContinuousClock.Instant

    /// A request for a manifest, a blob or a module's file.
    struct Pull: Sendable {
        let source: String
        let target: String
        let isBlob: Bool
    }

    /// Why the pulls of a source go past the node.
    package struct Finding: Equatable, Sendable {
        let cause: String
        /// How the clients reach the source, and the setting that gives the node the same way.
        let advice: String?

        package init(cause: String, advice: String?) {
            self.cause = cause
            self.advice = advice
        }
    }

    private enum State {
        case counting
        /// The node does not reach the upstream. The problem ends when a probe does.
        case unreachable(Finding, since: Instant, nextProbe: Instant)
        /// The node reaches the upstream, but cannot download from it.
        case failing(Finding)
    }

    private struct Entry {
        var state = State.counting
        var lastFailure: (pull: Pull, cause: String)?
        var lastSeen: Instant
        /// The requests that are known to have gone past the node.
        var bypasses = 0
        /// The failed requests of the machine's own clients, whose fallback the node does not see.
        var localFailures = 0
        var blobsSinceFailure = 0
        var hasPassedProbe = false
        /// Whether root has taken the source as a suspect, and the probe for that is still to come.
        var isBeingExamined = false
        var hasPassedExamination = false
        var nextExamination: Instant?
        var examinationPause = Duration.seconds(30)

        var finding: Finding? {
            switch state {
            case .counting: nil
            case .unreachable(let finding, _, _), .failing(let finding): finding
            }
        }

        var probeTime: Instant? {
            switch state {
            case .counting: bypasses >= BypassLedger.threshold ? lastSeen : nil
            case .unreachable(_, _, let nextProbe): nextProbe
            case .failing: nil
            }
        }

        var expiry: Instant {
            if case .unreachable = state { lastSeen + .seconds(86_400) } else { lastSeen + .seconds(3600) }
        }
    }

    private static let threshold = 3
    private static let shortestPause = Duration.seconds(3)
    private static let longestPause = Duration.seconds(900)

    private var entries: [String: Entry] = [:]

    var isEmpty: Bool { entries.isEmpty }
    var findings: [String: Finding] { entries.compactMapValues(\.finding) }
    /// When a probe is due or an entry expires.
    var nextEvent: Instant? { entries.values.map { min($0.expiry, $0.probeTime ?? $0.expiry) }.min() }

    /// The causes by source, for those whose upstream answers and so would seem healthy.
    var downloadFailures: [String: String] {
        entries.compactMapValues { if case .failing(let finding) = $0.state { finding.cause } else { nil } }
    }

    /// Returns one problem for all sources that need the same change.
    package static func problems(for findings: [String: Finding]) -> [Problem] {
        let groups = Dictionary(grouping: findings.sorted { $0.key < $1.key }) { $0.value.advice ?? $0.key }
        return groups.values.map { group in
            let finding = group[0].value
            let reason = [finding.cause, finding.advice].compactMap(\.self).joined(separator: "; ")
            return Problem(
                .pullsBypassNode, subject: group.map(\.key).abbreviatedList(limit: 3), ["reason": reason])
        }.mostSevereFirst
    }

    /// Notes that the node could not fetch content at present.
    /// - Parameter isRefusal: whether a rule of the node is the cause, so that this is no outage.
    mutating func noteFailure(of pull: Pull, cause: String, isRefusal: Bool, isLocal: Bool, at now: Instant) {
        var entry = entries[pull.source] ?? Entry(lastSeen: now)
        entry.lastFailure = (pull, cause)
        entry.blobsSinceFailure = 0
        if isRefusal || entry.finding == nil { entry.lastSeen = now }
        if isRefusal {
            entry.bypasses += 1
            if entry.bypasses >= Self.threshold { entry.state = .failing(Finding(cause: cause, advice: nil)) }
        } else if isLocal {
            entry.localFailures += 1
            if case .failing = entry.state { entry.lastSeen = now }
        }
        entries[pull.source] = entry
    }

    /// Notes that the registry has served a tunnel's request after the node has failed.
    mutating func noteFallback(for source: String, at now: Instant) {
        entries[source]?.bypasses += 1
        entries[source]?.lastSeen = now
    }

    /// Notes that the node has fetched content from the upstream. Manifests, and sometimes an image's configuration, come
    /// from another server than its layers.
    mutating func noteFetch(of pull: Pull) {
        if pull.isBlob { entries[pull.source]?.blobsSinceFailure += 1 }
        guard let entry = entries[pull.source] else { return }
        let failed = entry.lastFailure?.pull
        if failed?.isBlob != true || failed?.target == pull.target || entry.blobsSinceFailure > 1 {
            entries[pull.source] = nil
        }
    }

    /// Notes the result of a probe.
    /// - Parameter advice: set if a client of the machine has just reached the source by its own route.
    mutating func noteProbe(of source: String, failure: String?, advice: String? = nil, at now: Instant) {
        var entry = entries[source] ?? Entry(lastSeen: now)
        let isSuspected = entry.bypasses >= Self.threshold
        switch (entry.state, failure) {
        case (.unreachable, nil):
            entries[source] = nil
            return
        case (.unreachable(let finding, let since, _), let cause?) where advice == nil:
            let pause = min(max((now - since) / 4, Self.shortestPause), Self.longestPause)
            entry.state = .unreachable(
                Finding(cause: cause, advice: finding.advice), since: since, nextProbe: now + pause)
        case (_, let cause?) where advice != nil || isSuspected:
            entry.lastSeen = now
            entry.state = .unreachable(
                Finding(cause: cause, advice: advice), since: now, nextProbe: now + Self.shortestPause)
        case (.counting, nil) where isSuspected && entry.hasPassedProbe:
            entry.state = .failing(Finding(cause: entry.lastFailure?.cause ?? "", advice: nil))
        case (.counting, nil) where isSuspected:
            // At the end of an outage, a client can be a moment ahead of the node.
            entry.hasPassedProbe = true
            entry.bypasses = 0
        default: return
        }
        entries[source] = entry
    }

    /// Notes the result of a probe that root has asked for. The first suspicion may come from an outage that has just
    /// ended. If the upstream answers after the second one too, the node fails at its token service or its layers.
    mutating func noteExamination(of source: String, isReached: Bool) {
        guard var entry = entries[source], entry.isBeingExamined else { return }
        if isReached, entry.hasPassedExamination, entry.finding == nil, let failure = entry.lastFailure {
            entry.state = .failing(Finding(cause: failure.cause, advice: nil))
        }
        if isReached { entry.localFailures = 0 }
        entry.isBeingExamined = false
        entry.hasPassedExamination = isReached
        entries[source] = entry
    }

    /// Removes the expired entries, and returns the sources to probe.
    mutating func dueProbes(at now: Instant) -> [String] {
        entries = entries.filter { now < $0.value.expiry }
        return entries.filter { $0.value.probeTime.map { $0 <= now } ?? false }.keys.sorted()
    }

    /// Returns the sources for which only root can tell an outage from a fault of the node, by trying the clients' routes.
    func suspects(at now: Instant) -> [String] {
        entries.filter { _, entry in
            entry.finding == nil && entry.localFailures >= Self.threshold
                && entry.nextExamination ?? now <= now
        }.keys.sorted()
    }

    /// Returns the suspects, which then need further failures and a growing pause to be returned again.
    mutating func takeSuspects(at now: Instant) -> [String] {
        let sources = suspects(at: now)
        for source in sources {
            guard var entry = entries[source] else { continue }
            entry.localFailures = 0
            entry.isBeingExamined = true
            entry.nextExamination = now + entry.examinationPause
            entry.examinationPause = min(entry.examinationPause * 2, Self.longestPause)
            entries[source] = entry
        }
        return sources
    }
}
