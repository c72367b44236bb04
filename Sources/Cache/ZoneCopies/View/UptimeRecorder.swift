internal import Logging
internal import Support

/// Keeps this node's `UptimeHistory` current and saves it about once an hour.
struct UptimeRecorder {
    /// A longer gap between two updates means that the machine was suspended.
    private static let suspension = Duration.seconds(120)

    private(set) var history = UptimeHistory()
    private var saved = UptimeHistory()
    private var recordedUntil: ContinuousClock.Instant
    private let clock: any MonotonicClock
    private let file: StateFile
    private let logger: Logger

    /// Loads the history and records this start as an interruption.
    init(file: StateFile, clock: any MonotonicClock, logger: Logger) async {
        self.clock = clock
        recordedUntil = clock.now
        (self.file, self.logger) = (file, logger)
        do { saved = try await file.load(UptimeHistory.self) ?? saved } catch {
            logger.warning(
                "failed to read the uptime history; the node starts a new one",
                metadata: ["file": "\(file.path)", "reason": "\(error)"])
        }
        history = saved
        history.interrupt()
    }

    mutating func update() async {
        let gap = clock.now - recordedUntil
        let seconds = gap.components.seconds
        recordedUntil += .seconds(seconds)
        if gap > Self.suspension { history.interrupt() } else { history.run(seconds: Int(seconds)) }
        guard history.milestones != saved.milestones else { return }
        saved = history
        do { try await file.save(json: history) } catch {
            logger.warning(
                "failed to save the uptime history", metadata: ["file": "\(file.path)", "reason": "\(error)"])
        }
    }
}
