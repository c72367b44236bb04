/// The reason why a source has sent a body.
///
/// It knows none of the ranking's rules. A setting is the reason if `SourceRanking` prefers another source without it.
package enum SourceReason: Hashable, Sendable {
    /// No peer was known to have the body.
    case noHolder
    /// The peer was not among the known holders: it was downloading the body, or had just finished.
    case followed
    case onlyHolder
    /// Several peers have sent parts.
    case shared
    /// The peer was expected to deliver first, by its measured rate.
    case soonest
    /// The peer was first by its round trip, or by the rate that is presumed without a measurement.
    case nearest
    /// The peer was in this node's zone, and the other holders were not.
    case neighbor
    /// The source has outpaced one of a preferred kind.
    case outpaced(SourceID, times: Double)
    /// The given source would have been first without `cluster.zone_order`.
    case zoneOrder(over: SourceID)
    /// The given source would have been first on a link that is neither metered nor limited.
    case savesBytes(over: SourceID)
    /// The given source would have been first if it had not failed recently.
    case demoted(SourceID)
    /// The given source was first, but has not delivered all of the body.
    case fallback(from: SourceID)

    /// - Parameters:
    ///   - senders: the sources that have sent bytes. The reason is that of the first.
    ///   - ranked: the result of `ranking` for `size` bytes.
    package init(for senders: [SourceID], ranked: [SourceEstimate], by ranking: SourceRanking, size: Int64) {
        let holders = ranked.filter { $0.id.node != nil }
        guard let sender = senders.first, sender.node != nil else {
            guard let holder = holders.first, let first = ranked.first else {
                self = .noHolder
                return
            }
            let passed = senders.contains(first.id) ? first.passed(in: ranked, for: size) : nil
            self = passed ?? .fallback(from: holder.id)
            return
        }
        guard let first = ranked.first, holders.contains(where: { $0.id == sender }) else {
            self = .followed
            return
        }
        if senders.count(where: { $0.node != nil }) > 1 {
            self = .shared
        } else if first.id != sender {
            self = .fallback(from: first.id)
        } else {
            self = Self.reason(for: first, ranked, ranking, size)
        }
    }

    /// Returns the reason why a peer is the first of a ranking.
    private static func reason(
        for first: SourceEstimate, _ ranked: [SourceEstimate], _ ranking: SourceRanking, _ size: Int64
    ) -> SourceReason {
        func winner(by ranking: SourceRanking, _ change: (inout SourceEstimate) -> Void) -> SourceID? {
            var sources = ranked
            for index in sources.indices { change(&sources[index]) }
            return ranking.rank(sources, for: size).first.flatMap { $0.id == first.id ? nil : $0.id }
        }
        if let passed = first.passed(in: ranked, for: size) { return passed }
        if let other = winner(by: ranking, { $0.place = nil }) { return .zoneOrder(over: other) }
        if let other = winner(by: ranking, { $0.isDemoted = false }) { return .demoted(other) }
        if let other = winner(by: SourceRanking(), { _ in }) { return .savesBytes(over: other) }
        if let other = winner(by: SourceRanking(), { $0.place = nil }) { return .zoneOrder(over: other) }
        let others = ranked.dropFirst().filter { $0.id.node != nil }
        if others.isEmpty { return .onlyHolder }
        if !others.contains(where: { $0.kind == first.kind }) { return .neighbor }
        return first.rate == nil ? .nearest : .soonest
    }
}

extension SourceEstimate {
    /// Returns `outpaced` if a ranking has put this source before one of a preferred kind.
    package func passed(in ranked: [SourceEstimate], for count: Int64) -> SourceReason? {
        ranked.drop { $0.id != id }.first { $0.kind.rawValue < kind.rawValue }.map {
            outpacing($0, for: count)
        }
    }

    /// Returns how much sooner than another source this one delivers `count` bytes.
    package func outpacing(_ other: SourceEstimate, for count: Int64) -> SourceReason {
        .outpaced(other.id, times: other.leastSeconds(for: count) / max(presumedSeconds(for: count), 1e-6))
    }
}
