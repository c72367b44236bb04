import Support

/// The condition that `edgenode rollout wait` waits for.
package struct RolloutGoal: Sendable {
    package enum Verdict: Sendable, Equatable {
        case reached
        case waiting
        /// Only an operator can still make the rollout reach the goal.
        case failed(String)
    }

    private let number: Double
    private let isShare: Bool
    private let needsRun: Bool

    /// - Parameters:
    ///   - atLeast: a share of the sites, such as `95%`, or a number of sites.
    ///   - needsRun: whether a site counts only once its program has succeeded.
    package init(atLeast: String, needsRun: Bool) throws(CommandFailure) {
        let isShare = atLeast.hasSuffix("%")
        guard let number = Double(isShare ? TextDecoding.trimmed(atLeast.dropLast()) : atLeast),
            isShare ? number > 0 && number <= 100 : Int(atLeast).map({ $0 > 0 }) == true
        else {
            throw CommandFailure(.usage, "--at-least must be a share such as 95% or a number of sites")
        }
        self.number = number
        self.isShare = isShare
        self.needsRun = needsRun
    }

    /// - Parameters:
    ///   - sites: the progress of the targeted sites, by name.
    ///   - revision: the awaited revision; nil for the one that each site has active.
    ///   - canaries: the sites that the others are still waiting for.
    package func verdict(on sites: [String: RolloutProgress], revision: Int?, canaries: [String]) -> Verdict {
        let failures = sites.compactMapValues { progress -> String? in
            guard progress.state == .failed, let run = progress.run, run.state == .failed,
                revision == nil || progress.activeRevision == revision
            else { return nil }
            return run.summary
        }
        if let canary = canaries.first(where: { failures[$0] != nil }), let failure = failures[canary] {
            return .failed("the rollout has stopped at the canary \(canary): \(failure)")
        }
        let complete = sites.filter { $0.value.state == .complete }
        let done = complete.count { !needsRun || $0.value.hasRun }
        if isEnough(done, of: sites.count) { return .reached }
        let lacking = needsRun ? complete.filter { !$0.value.hasRunner }.keys.sorted() : []
        if isEnough(sites.count - failures.count - lacking.count, of: sites.count) { return .waiting }
        if let first = failures.min(by: { $0.key < $1.key }) {
            return .failed("the release has failed at \(Self.list(failures.keys.sorted())): \(first.value)")
        }
        guard !lacking.isEmpty else { return .waiting }
        return .failed(
            "no runner is known at \(Self.list(lacking)), so no result will arrive; start edgenode rollout run there, "
                + "or wait without --run. A head office of release 0.4.0 knows no runners")
    }

    /// Returns the verdict of a site's node or a client node on its own progress. After a rollback at the site, the awaited run is that
    /// of the restored revision.
    package func verdict(at site: String, on progress: RolloutProgress) -> Verdict {
        var own = progress
        if needsRun, own.state == .rolledBack || own.isRestored == true, own.activeRevision != nil {
            own.state = .complete
            if let run = progress.run { own = own.adding(run, isCandidate: false) }
        }
        return verdict(on: [site: own], revision: nil, canaries: [])
    }

    private func isEnough(_ count: Int, of sites: Int) -> Bool {
        count > 0 && (isShare ? Double(count) * 100 >= number * Double(sites) : Double(count) >= number)
    }

    private static func list(_ names: [String]) -> String {
        names.prefix(3).joined(separator: ", ") + (names.count > 3 ? " and \(names.count - 3) more" : "")
    }
}

extension RolloutProgress {
    package var hasRunner: Bool { run != nil || clientRuns != nil }

    /// Whether no run is awaited. That includes a site whose only runners are client nodes that are switched off.
    fileprivate var hasRun: Bool { run.map { $0.state == .succeeded } ?? hasRunner }
}
