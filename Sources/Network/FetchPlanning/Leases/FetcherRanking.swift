package import Gossip

/// Chooses the zones to follow among those that are ahead in a `FetchQueue`.
package struct FetcherRanking: Sendable {
    /// A zone's fetcher, with what this node knows about the way to it.
    package struct Candidate: Hashable, Sendable {
        package var fetcher: ZoneAnswer.Fetcher
        package var estimate: SourceEstimate
        /// Whether this node reaches the upstream through the fetcher's site.
        package var isOnPath: Bool

        package init(_ fetcher: ZoneAnswer.Fetcher, estimate: SourceEstimate, isOnPath: Bool) {
            (self.fetcher, self.estimate, self.isOnPath) = (fetcher, estimate, isOnPath)
        }
    }

    package struct Choice: Hashable, Sendable {
        package var node: NodeID
        /// Whether the node is still fetching, so that its first bytes are worth a wait.
        package var isActive: Bool
        /// Whether it precedes the members that have the whole body.
        package var precedesHolders: Bool
        /// Whether the upstream cannot be faster, because its bytes would take the same links.
        package var sharesLinks: Bool

        package init(
            _ node: NodeID, isActive: Bool = true, precedesHolders: Bool = false, sharesLinks: Bool = false
        ) {
            (self.node, self.isActive) = (node, isActive)
            (self.precedesHolders, self.sharesLinks) = (precedesHolders, sharesLinks)
        }
    }

    private let ranking: SourceRanking
    private let pace: ZoneClaim.Pace
    private let others: [SourceEstimate]
    private let size: Int64

    /// - Parameters:
    ///   - pace: that of this node.
    ///   - others: the holders and the servers.
    package init(_ ranking: SourceRanking, pace: ZoneClaim.Pace, others: [SourceEstimate], size: Int64) {
        (self.ranking, self.pace, self.others, self.size) = (ranking, pace, others, size)
    }

    /// Returns the fetchers to try, in order. Sites on the path to the upstream come first, starting with the nearest,
    /// because the body then crosses each link once.
    /// - Parameter candidates: in the order of `ZoneAnswer.ahead`.
    package func order(_ candidates: [Candidate]) -> [Choice] {
        let usable = candidates.filter(isUsable)
        var ranked = ranking.rank(usable.map(\.estimate), for: size).compactMap { estimate in
            usable.first { $0.estimate.id == estimate.id }
        }
        // Otherwise, all zones would follow the one that happens to have the shortest round trip.
        if let suggested = usable.first, let best = ranked.first,
            !isClearlySooner(best.estimate, suggested.estimate)
        {
            ranked = [suggested] + ranked.filter { $0 != suggested }
        }
        let isOrdered = (others + usable.map(\.estimate)).contains { $0.place != nil }
        let onPath = usable.filter { $0.isOnPath && !isOrdered }.enumerated().sorted {
            ($1.element.fetcher.distance.hops, $0.offset) < ($0.element.fetcher.distance.hops, $1.offset)
        }.map(\.element)
        return (onPath + ranked.filter { !onPath.contains($0) }).map {
            Choice(
                $0.fetcher.node, isActive: $0.fetcher.isActive, precedesHolders: onPath.contains($0),
                sharesLinks: $0.isOnPath && keepsUp($0.fetcher))
        }
    }

    private func isUsable(_ candidate: Candidate) -> Bool {
        guard !candidate.estimate.isDemoted else { return false }
        return candidate.isOnPath
            || keepsUp(candidate.fetcher)
                && !others.contains {
                    $0.id.node == nil && ranking.outpaces($0, candidate.estimate, for: size)
                }
    }

    private func keepsUp(_ fetcher: ZoneAnswer.Fetcher) -> Bool {
        !fetcher.isActive || fetcher.pace == .full || fetcher.pace == .background && pace == .background
    }

    private func isClearlySooner(_ source: SourceEstimate, _ other: SourceEstimate) -> Bool {
        source.place ?? .max < other.place ?? .max
            || source.presumedSeconds(for: size) * 2 < other.presumedSeconds(for: size)
            || (source.roundTrip ?? .zero) * 2 + .milliseconds(20) < other.roundTrip ?? .zero
    }
}
