/// A pure state machine that spaces the parts of uploads so that together they do not exceed a rate.
///
/// Parts are sent in the order of their reservations, so concurrent uploads get equal shares.
struct UploadPacer: Sendable {
    /// When the link will have transferred all reserved bytes.
    private var free: ContinuousClock.Instant?

    /// Reserves time for the next part of an upload. A part takes an eighth of a second, or is 1 KiB.
    /// - Parameter rate: Bytes per second, or 0 if unlimited.
    /// - Returns: The size of the part, which is at most `count`, and when it may be sent.
    mutating func reserve(
        upTo count: Int, rate: Int64, now: ContinuousClock.Instant
    ) -> (count: Int, start: ContinuousClock.Instant) {
        guard rate > 0 else { return (count, now) }
        let count = min(count, Int(clamping: max(rate / 8, 1 << 10)))
        // Senders wake up slightly late. After a longer pause, no upload was waiting.
        let start = free.flatMap { now - $0 <= BandwidthScheduler.slack ? $0 : nil } ?? now
        free = start + .seconds(Double(count) / Double(rate))
        return (count, start)
    }
}
