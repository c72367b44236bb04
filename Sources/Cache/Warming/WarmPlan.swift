import Bandwidth
import FoundationEssentials
import Gossip
import NodeConfig
import Prefetch
import StatusReport
import Support

/// Decides when each `[[warm]]` list runs. It reads no clock, file or store; `ScheduledWarming` performs the runs.
struct WarmPlan {
    /// Schedules follow the wall clock, and retries follow the monotonic clock.
    typealias Time = (date: Date, instant: ContinuousClock.Instant)

    private struct List {
        let settings: WarmSettings
        var record: WarmRecord
        /// Nil between attempts.
        var progress: WarmProgress?
        /// Consecutive incomplete attempts count as one run, because missing content may appear a little later.
        var backoff = Backoff(initial: .seconds(300), maximum: .seconds(4800))
        var nextAttempt: ContinuousClock.Instant?
        /// The end of the time window for these attempts.
        var end: Date?
    }

    private static let retryLimit = 5

    private let localTime: @Sendable (Date) -> WeekTime
    private var lists: [String: List] = [:]

    init(localTime: @escaping @Sendable (Date) -> WeekTime) { self.localTime = localTime }

    /// By name. This is the content of the state file.
    var records: [String: WarmRecord] { lists.mapValues(\.record) }

    /// Replaces the lists. A changed list keeps only its record, so its attempt ends and it is due again.
    mutating func apply(_ settings: [WarmSettings], records: [String: WarmRecord], at now: Date) {
        lists = settings.reduce(into: [:]) { next, list in
            let reset = List(settings: list, record: records[list.name] ?? WarmRecord(known: now))
            next[list.name] = lists[list.name]?.settings == list ? lists[list.name] : reset
        }
    }

    /// Begins an attempt if the list is due.
    mutating func begin(_ settings: WarmSettings, at now: Time) -> Bool {
        // Until the system clock is set, every scheduled time would appear to have been missed.
        guard now.date >= TrustedClock.build, var list = lists[settings.name], list.settings == settings,
            list.nextAttempt ?? now.instant <= now.instant
        else { return false }
        defer { lists[settings.name] = list }
        guard list.record.isDue(settings.times, now: now.date, clock: localTime) else { return false }
        let minutes = settings.times.minutesToEnd(at: localTime(now.date))
        list.end = list.end ?? minutes.map { now.date + Double($0) * 60 }
        list.progress = WarmProgress()
        return true
    }

    /// Returns whether an attempt may continue: its list has not changed, and its time window has not ended.
    func mayContinue(_ name: String, at now: Date) -> Bool {
        lists[name]?.progress != nil && lists[name]?.end ?? .distantFuture > now
    }

    /// - Parameter progress: nil to abandon the attempt.
    mutating func update(_ name: String, progress: WarmProgress?) {
        if lists[name]?.progress != nil { lists[name]?.progress = progress }
    }

    /// Ends an attempt, and returns the new record. An attempt that was abandoned or whose list has changed leaves none.
    /// - Parameter summary: nil if the time window ended first.
    mutating func finish(_ name: String, began: Date, summary: PrefetchPlan.Summary?, at now: Time)
        -> WarmRecord?
    {
        guard var list = lists[name], list.progress != nil else { return nil }
        if let summary {
            list.record.ended = now.date
            list.record.files = summary.files.count
            list.record.bytes = summary.files.reduce(0) { $0 + $1.bytes }
            list.record.failed = summary.failures.count
            list.record.failure = summary.failures.first.map { String($0.prefix(500)) }
        }
        if summary?.failures.isEmpty == false, list.backoff.failures < Self.retryLimit {
            list.progress = nil
            list.nextAttempt = now.instant + list.backoff.next()
        } else {
            list.record.began = began
            list = List(settings: list.settings, record: list.record)
        }
        lists[name] = list
        return list.record
    }

    func status(of name: String, at now: Time) -> NodeStatus.Warming? {
        guard let list = lists[name] else { return nil }
        var status = NodeStatus.Warming(name: name, failedFiles: list.record.failed)
        status.lastFailure = list.record.failure
        status.endedSecondsAgo = list.record.ended.map { Int(max(0, now.date.timeIntervalSince($0))) }
        if let progress = list.progress {
            status.progress = NodeStatus.Warming.Progress(
                files: progress.files, totalFiles: progress.totalFiles, failedFiles: progress.failed,
                bytes: progress.bytes, totalBytes: progress.totalBytes, secondsLeft: progress.secondsLeft)
        } else if let next = list.nextAttempt {
            status.startsInSeconds = Int(max(.zero, next - now.instant) / .seconds(1))
        } else {
            status.startsInSeconds = list.settings.times.minutesToStart(at: localTime(now.date)).map {
                $0 * 60
            }
        }
        return status
    }
}
