/// Orders sources by the time at which they would deliver (Sources/Cache/sources.md).
///
/// Among sources of one kind, the soonest is first. A source precedes one of a preferred kind only if it
/// *outpaces* that one, because its bytes cost WAN traffic or requests to an upstream.
package struct SourceRanking: Equatable, Sendable {
    /// How many times sooner a source must deliver to outpace one of a preferred kind.
    package static let advantage = 4.0
    /// The seconds that it must save at least.
    package static let leastSaving = 1.0

    /// Whether the WAN link is metered or has a bandwidth limit, so that bytes matter more than time.
    package var savesBytes: Bool

    package init(savesBytes: Bool = false) { self.savesBytes = savesBytes }

    /// Returns the sources in the order in which to ask them for `count` bytes. Ties keep their order.
    package func rank(_ sources: [SourceEstimate], for count: Int64) -> [SourceEstimate] {
        let sorted = sources.enumerated().map { position, source in
            (
                source: source,
                key: (
                    source.isDemoted ? 1 : 0, source.place ?? .max, source.presumedSeconds(for: count),
                    position
                )
            )
        }.sorted { $0.key < $1.key }.map(\.source)
        var kinds = SourceEstimate.Kind.allCases.map { kind in sorted.filter { $0.kind == kind }[...] }
        var ranked: [SourceEstimate] = []
        while true {
            var best: SourceEstimate?
            for first in kinds.compactMap(\.first) {
                if best.map({ outpaces(first, $0, for: count) }) ?? true { best = first }
            }
            guard let best else { return ranked }
            ranked.append(kinds[best.kind.rawValue].removeFirst())
        }
    }

    /// Returns whether `rival` is measured to be so much faster that it replaces a source of a preferred kind.
    package func outpaces(_ rival: SourceEstimate, _ source: SourceEstimate, for count: Int64) -> Bool {
        guard mayPass(source), !rival.isDemoted, let seconds = rival.seconds(for: count) else { return false }
        return source.leastSeconds(for: count) >= max(seconds * Self.advantage, seconds + Self.leastSaving)
    }

    /// Returns whether any rival could replace the source.
    package func mayPass(_ source: SourceEstimate) -> Bool {
        // At these rates, a pull is fast enough that a second copy from outside is not worth its cost.
        let sufficient: Double = source.kind == .neighbor ? 2_000_000 : 12_500_000
        return !savesBytes && source.place == nil && source.rate ?? 0 < sufficient
    }
}
