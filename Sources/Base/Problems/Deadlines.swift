/// Measures how long conditions have lasted, so that a wait becomes a problem once its deadline has passed.
///
/// It follows the wall clock, and one step counts for at most half of a deadline. A machine that wakes from sleep, or
/// whose clock is set, therefore has time to recover.
package struct Deadlines<Key: Hashable & Sendable>: Sendable {
    private struct Wait {
        var seconds: Int64 = 0
        var lastSeen: Int64
    }

    private var waits: [Key: Wait] = [:]

    package init() {}

    /// Returns the conditions that have held at every call for as long as their deadline.
    /// - Parameters:
    ///   - conditions: those that hold now, each with its deadline.
    ///   - now: in seconds since 1970.
    package mutating func overdue(_ conditions: [Key: Duration], at now: Int64) -> Set<Key> {
        waits = waits.filter { conditions[$0.key] != nil }
        var overdue: Set<Key> = []
        for (key, deadline) in conditions {
            let limit = deadline.components.seconds
            var wait = waits[key] ?? Wait(lastSeen: now)
            wait.seconds += min(max(0, now - wait.lastSeen), limit / 2)
            wait.lastSeen = now
            waits[key] = wait
            if wait.seconds >= limit { overdue.insert(key) }
        }
        return overdue
    }

    /// Records that a condition has ended, even if it holds again at the next call.
    package mutating func restart(_ key: Key) { waits[key] = nil }
}
