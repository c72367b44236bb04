/// What the readers of a download want.
struct ReaderDemand: Sendable {
    typealias Instant = ContinuousClock.Instant

    /// A range that a separate request is fetching.
    struct Part: Sendable {
        let range: Range<Int64>
        /// The offset of its next byte.
        var position: Int64
        var isStopping = false
        /// Whether a reader has asked for its bytes since it was stopped.
        var isWantedAgain = false
    }

    /// How long a peer counts as a reader after its last request.
    private static let peerTimeout = Duration.seconds(3)

    var readers = 0
    var peerAskedAt: Instant?
    /// Whether the main transfer is paused, because the readers want only ranges.
    var isLazy = false
    /// The number of bytes requested in ranges beyond the contiguous prefix; nil if the whole body is needed.
    var asked: Int64? = 0
    var parts: [Part] = []

    /// When the last peer stops counting as a reader.
    var peerExpiry: Instant? { peerAskedAt.map { $0 + Self.peerTimeout } }

    func isWanted(_ now: Instant) -> Bool { readers > 0 || peerExpiry.map { now < $0 } ?? false }

    /// Returns the prefix of `range` that no separate request is fetching, or nil if its first byte is being fetched.
    mutating func claim(_ range: Range<Int64>) -> Range<Int64>? {
        if let index = parts.firstIndex(where: { $0.range.contains(range.lowerBound) }) {
            parts[index].isWantedAgain = parts[index].isStopping
            return nil
        }
        let next = parts.map(\.range.lowerBound).filter { $0 > range.lowerBound }.min() ?? .max
        return range.lowerBound..<min(range.upperBound, next)
    }
}
