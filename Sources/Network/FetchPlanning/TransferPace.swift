package import Gossip

/// Observes the progress of one transfer, and reports its rate once that is steady.
///
/// A single pause proves nothing, because either machine may be busy, and a rate that still grows shows TCP's slow
/// start instead of the link.
package struct TransferPace: Sendable {
    /// Progress older than this is forgotten.
    private static let memory = Duration.seconds(3)
    /// A longer pause between two observations means that this node itself is not running.
    private static let longestPause = Duration.milliseconds(300)

    /// Fewer bytes only keep a client waiting, or end a piece.
    private static let smallestStep: Int64 = 4096

    private let leastSpan: Duration
    /// The times at which the transfer had grown, each with its length.
    private var steps: [(at: GossipTime, bytes: Int64)] = []
    private var last: (at: GossipTime, bytes: Int64)?
    /// The first of the latest observations in a row at which the store was writing.
    private var writingSince: GossipTime?

    package init(from source: SourceEstimate) {
        leastSpan =
            source.kind == .neighbor ? .seconds(1) : max(.milliseconds(200), (source.roundTrip ?? .zero) * 3)
    }

    /// - Parameters:
    ///   - bytes: the bytes received so far.
    ///   - isWriting: whether this node's store is busy with received bytes. A slow disk or an eviction says nothing
    ///     about the source, and would delay any other source as well.
    package mutating func observe(_ bytes: Int64, isWriting: Bool = false, now: GossipTime) {
        defer { last = (now, bytes) }
        writingSince = isWriting ? writingSince ?? now : nil
        guard let last else { return }
        let waitsForStore = writingSince.map { now - $0 > Self.longestPause } ?? false
        if waitsForStore || now - last.at > Self.longestPause { steps = [] }
        guard bytes > last.bytes, bytes >= (steps.last?.bytes ?? 0) + Self.smallestStep else { return }
        steps.append((now, bytes))
        while steps.count > 3, now - steps[1].at > max(Self.memory, leastSpan) { steps.removeFirst() }
    }

    /// Bytes per second, or nil if the rate is not steady.
    package var rate: Double? {
        // A peer answers the first requests, for 64 KiB, together. If the rest is late, the link has lost packets.
        if let first = steps.first, let last, last.bytes < 64 << 10, last.at - first.at >= leastSpan {
            return Double(last.bytes - first.bytes + 16384) / ((last.at - first.at) / .seconds(1))
        }
        guard steps.count >= 3, let first = steps.first, let last = steps.last,
            last.at - first.at >= leastSpan
        else { return nil }
        let middle = steps.count / 2
        guard rate(from: middle, to: steps.count - 1) < rate(from: 0, to: middle) * 1.5 else { return nil }
        return rate(from: 0, to: steps.count - 1)
    }

    private func rate(from first: Int, to last: Int) -> Double {
        Double(steps[last].bytes - steps[first].bytes)
            / max((steps[last].at - steps[first].at) / .seconds(1), 0.001)
    }
}
