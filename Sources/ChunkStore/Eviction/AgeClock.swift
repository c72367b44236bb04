import Synchronization

/// The clock by which content ages. It never jumps: content ages at most twice as fast as the node's uptime,
/// even if the system clock is wrong at every start.
///
/// It resumes from its value in the previous run. It runs at double speed while it is behind the system
/// clock, as after days without power, and at half speed while it is ahead.
final class AgeClock: Sendable {
    /// How far in the future an access time may legitimately be, since a crash can set this clock back.
    static let slack: Int64 = 86_400_000
    /// How often the time is saved on an idle node, and so the most that a crash loses.
    private static let keepInterval: Int64 = 3_600_000

    private struct State {
        /// The uptime at the last call of `follow`.
        var followed: Int64
        /// The time that was last saved.
        var kept: Int64?
    }

    private let machine: StoreClock
    /// The difference between this clock and the uptime.
    private let offset: Atomic<Int64>
    private let state: Mutex<State>
    /// Whether the check for names with future access times has run.
    private let hasLookedAhead = Atomic(false)

    /// - Parameter index: modified only if a wrong clock left access times in the future.
    init(_ machine: StoreClock, _ index: SQLiteConnection) throws(StoreError) {
        self.machine = machine
        let (wall, uptime) = (machine.milliseconds(), machine.uptime())
        let kept = try index.first("SELECT value FROM state WHERE key = 'time'") { $0.integer(0) }
        var start = kept ?? wall
        if kept == nil, let newest = try index.newestUse(before: wall) { start = newest }
        offset = Atomic(start - uptime)
        state = Mutex(State(followed: uptime, kept: kept))
        // Blobs with a future access time would count as hot, and never be deduplicated, until that time.
        let ahead = SQLValue.integer(start + Self.slack)
        let condition = "place = 0 AND used > ?"
        if try index.first("SELECT 1 FROM blobs WHERE \(condition) LIMIT 1", ahead, read: { _ in true })
            != nil
        {
            try index.run("UPDATE blobs SET used = ? WHERE \(condition)", .integer(start), ahead)
        }
    }

    var clock: StoreClock { StoreClock { self.milliseconds } }

    private var milliseconds: Int64 { machine.uptime() + offset.load(ordering: .relaxed) }

    /// Slews toward the system clock. Call this about once a minute; it adjusts by at most the time since the
    /// last call.
    func follow() {
        state.withLock { state in
            let uptime = machine.uptime()
            let passed = max(0, uptime - state.followed)
            state.followed = uptime
            let behind = machine.milliseconds() - milliseconds
            offset.add(min(max(behind, -passed / 2), passed), ordering: .relaxed)
        }
    }

    /// Whether the clock runs at double speed for more than an hour to come.
    var isFast: Bool { machine.milliseconds() - milliseconds > 3_600_000 }

    /// Whether the time should be saved even if nothing else is written.
    var isToBeKept: Bool {
        let now = milliseconds
        return state.withLock { $0.kept.map { abs(now - $0) >= Self.keepInterval } ?? true }
    }

    /// Returns true on the first call only.
    func looksAhead() -> Bool { !hasLookedAhead.exchange(true, ordering: .relaxed) }

    func keep(in index: SQLiteConnection) throws(StoreError) {
        let now = milliseconds
        try index.run(
            """
            INSERT INTO state(key, value) VALUES ('time', ?)
            ON CONFLICT(key) DO UPDATE SET value = excluded.value
            """, .integer(now))
        state.withLock { $0.kept = now }
    }
}

extension SQLiteConnection {
    /// Returns the latest access time that is not in the future, among whole blobs and a sample of names, or
    /// `time` if there is none. Used for a store that has no saved time.
    fileprivate func newestUse(before time: Int64) throws(StoreError) -> Int64? {
        try first(
            """
            SELECT max(used) FROM (
                SELECT max(used) AS used FROM blobs WHERE place = 0 AND used <= ?
                UNION ALL SELECT used FROM (SELECT used FROM refs WHERE used <= ? LIMIT 1000))
            WHERE used IS NOT NULL
            """, .integer(time), .integer(time)
        ) { $0.isNull(0) ? time : $0.integer(0) }
    }
}
