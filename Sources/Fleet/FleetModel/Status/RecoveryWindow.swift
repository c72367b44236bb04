/// The time in which a head office accepts receipts and returned lists (Sources/Fleet/state-formats.md).
///
/// It is a countdown instead of a deadline, so that a clock that is set back cannot extend it. Times are
/// milliseconds and are passed in.
package struct RecoveryWindow: Codable, Sendable, Equatable {
    package static let days = 7
    private static let length = Int64(days) * 86_400_000

    package private(set) var millisecondsLeft = RecoveryWindow.length
    /// The clock's time up to which `millisecondsLeft` is counted. Nil until the first start after a restore.
    private var counted: Int64?
    /// A clock that is earlier is known to be wrong, so its correction does not count.
    private let notBefore: Int64

    package init(notBefore: Int64) { self.notBefore = notBefore }

    /// Returns the window after `elapsed` of running time, or after the clock's progress if that is greater.
    package func advanced(by elapsed: Int64, to now: Int64) -> RecoveryWindow {
        let progress = counted.map { $0 >= max(0, notBefore) && now > $0 ? now - $0 : 0 } ?? 0
        var next = self
        next.millisecondsLeft = max(0, min(max(0, millisecondsLeft), Self.length) - max(elapsed, progress))
        next.counted = now
        return next
    }
}
