import FleetModel
import NodeConfig
import NodeTrust
import Problems
import Support

/// Decides when a node tries the settings of its profile, keeps them or goes back
/// (docs/fleet/sites.md). A node that restarts itself hands the plan to the new program.
package struct SettingsPlan: Sendable, Codable {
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

    struct Trial: Sendable, Codable {
        let layers: [SettingsLayer]
        var start: ContinuousClock.Instant
        var hasContact = false
    }

    private static let longestTimeout = Duration.seconds(120)
    private static let longestBackoff = Duration.seconds(6 * 3600)

    package internal(set) var saved: SavedSettings
    /// Why distributed settings are not in effect, as of the last call of `publish`.
    var problem: Problem?
    private(set) var trial: Trial?
    /// Replaces the confirmed settings until the node is stopped, if the node does not start with them.
    private var fallback: [SettingsLayer]?
    private var failedAt: ContinuousClock.Instant
    /// The first report since `failedAt`.
    private var firstContact: ContinuousClock.Instant?
    /// True from a restart for settings until they are confirmed or no longer in effect.
    var isRestarting = false
    /// The settings that have failed after a restart, which the site's other nodes then do not try.
    private(set) var restartFailure: RestartStatus.Failure?

    package init(_ saved: SavedSettings, at now: ContinuousClock.Instant) {
        self.saved = saved
        failedAt = now
        // The settings may have crashed the node.
        if saved.failure?.reason == SavedSettings.Failure.interrupted { noteRestartFailure() }
    }

    /// The settings to which the node goes back.
    var base: [SettingsLayer] { fallback ?? saved.confirmed }
    /// The settings that should be in effect.
    package var layers: [SettingsLayer] { trial?.layers ?? base }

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
        if digest == SettingsLayer.digest(of: base) {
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

    package mutating func begin(_ layers: [SettingsLayer], at now: ContinuousClock.Instant) {
        let digest = SettingsLayer.digest(of: layers)
        let count = saved.failure.flatMap { $0.digest == digest ? min($0.count, 1000) : nil } ?? 0
        saved.failure = SavedSettings.Failure(
            digest: digest, count: count + 1,
            reason: SavedSettings.Failure.interrupted)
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
        fallback = nil
        withdraw()
    }

    mutating func withdraw() {
        trial = nil
        saved.failure = nil
        restartFailure = nil
    }

    /// Gives up the settings on trial, else all confirmed ones but the proxy, else the proxy too.
    /// - Parameter isInvalid: whether the cause is in the configuration, as opposed to the machine.
    /// - Returns: whether another start may succeed.
    package mutating func failStart(_ reason: String, isInvalid: Bool, at now: ContinuousClock.Instant)
        -> Bool
    {
        if trial == nil {
            guard isInvalid, !base.isEmpty else { return false }
            if fallback == nil { begin(saved.confirmed, at: now) }
            let proxy = base.filter(proxyKeys: true)
            fallback = proxy == base ? [] : proxy
        }
        fail(reason, at: now)
        return true
    }

    mutating func fail(_ reason: String, at now: ContinuousClock.Instant) {
        trial = nil
        saved.failure?.reason = reason
        // A failure without a restart, such as that of a probe during an outage, says nothing about other nodes.
        restartFailure = nil
        if isRestarting { noteRestartFailure() }
        resume(at: now)
    }

    private mutating func noteRestartFailure() {
        restartFailure = saved.failure.map { RestartStatus.Failure(digest: $0.digest, reason: $0.reason) }
    }
}
