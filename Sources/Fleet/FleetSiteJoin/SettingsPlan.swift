import FleetModel
import NodeConfig
import Support

/// Decides when a node tries the settings of its profile, keeps them or goes back
/// (docs/reference/distributed-settings.md).
struct SettingsPlan: Sendable {
    enum Step: Equatable {
        /// Nil waits for the next event.
        case wait(Duration?)
        /// Try the offered settings.
        case begin
        /// The settings on trial work.
        case confirm
        /// The trial has timed out.
        case revert
        /// The head office no longer offers the settings that are on trial or have failed.
        case withdraw
    }

    struct Trial: Sendable {
        let layers: [SettingsLayer]
        var start: ContinuousClock.Instant
        var hasContact = false
    }

    private static let longestTimeout = Duration.seconds(120)
    private static let longestBackoff = Duration.seconds(6 * 3600)

    var saved: SavedSettings
    private(set) var trial: Trial?
    private var failedAt: ContinuousClock.Instant
    /// The first report since `failedAt`.
    private var firstContact: ContinuousClock.Instant?

    init(_ saved: SavedSettings, at now: ContinuousClock.Instant) {
        self.saved = saved
        failedAt = now
    }

    /// The settings that should be in effect.
    var layers: [SettingsLayer] { trial?.layers ?? saved.confirmed }

    private static func firstTimeout(interval: Duration) -> Duration {
        min(max(interval * 4, .seconds(5)), longestTimeout)
    }

    /// The time that the current attempt has. It grows with each attempt, in case the link is only slow.
    func timeout(interval: Duration) -> Duration {
        Backoff(initial: Self.firstTimeout(interval: interval), maximum: Self.longestTimeout)
            .delay(doublings: (saved.failure?.count ?? 1) - 1)
    }

    func next(offered: [SettingsLayer], interval: Duration, at now: ContinuousClock.Instant) -> Step {
        let digest = SettingsLayer.digest(of: offered)
        if trial?.hasContact == true { return .confirm }
        if digest == SettingsLayer.digest(of: saved.confirmed) {
            return saved.failure == nil ? .wait(nil) : .withdraw
        }
        guard let failure = saved.failure, failure.digest == digest else { return .begin }
        if let trial {
            let left = trial.start + timeout(interval: interval) - now
            return left > .zero ? .wait(left) : .revert
        }
        let timeout = Self.firstTimeout(interval: interval)
        // The previous settings did not reach the head office either, so the cause was an outage, which has ended.
        if let firstContact, firstContact - failedAt > timeout { return .begin }
        let backoff = Backoff(initial: timeout * 2, maximum: Self.longestBackoff)
        let left = failedAt + backoff.delay(doublings: failure.count - 1) - now
        return left > .zero ? .wait(left) : .begin
    }

    mutating func begin(_ layers: [SettingsLayer], at now: ContinuousClock.Instant) {
        let digest = SettingsLayer.digest(of: layers)
        let count = saved.failure.flatMap { $0.digest == digest ? min($0.count, 1000) : nil } ?? 0
        saved.failure = SavedSettings.Failure(
            digest: digest, count: count + 1,
            reason: "the node stopped before it reached the head office with them")
        trial = Trial(layers: layers, start: now)
    }

    /// Restarts the timers, when the node has begun to serve or has applied the settings on trial.
    mutating func resume(at now: ContinuousClock.Instant) {
        trial?.start = now
        failedAt = now
        firstContact = nil
    }

    /// Notes that the head office has accepted a report that was sent under the settings with this digest.
    mutating func noteContact(with digest: UInt64, at now: ContinuousClock.Instant) {
        guard digest == SettingsLayer.digest(of: layers) else { return }
        trial?.hasContact = true
        firstContact = firstContact ?? now
    }

    mutating func confirm() {
        saved.confirmed = layers
        withdraw()
    }

    mutating func withdraw() {
        trial = nil
        saved.failure = nil
    }

    mutating func fail(_ reason: String, at now: ContinuousClock.Instant) {
        trial = nil
        saved.failure?.reason = reason
        resume(at: now)
    }
}
