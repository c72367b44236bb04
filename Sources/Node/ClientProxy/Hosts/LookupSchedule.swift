/// Decides when to look up the names in /etc/hosts again. Asking every few minutes would cost megabytes a week, so a name
/// whose addresses stay the same is asked for rarely, unless a program may be using it.
struct LookupSchedule {
    typealias Instant = ContinuousClock.Instant

    enum Outcome { case changed, unchanged, failed }

    private struct Entry {
        var asked: Instant
        var interval: Duration
    }

    static let shortestInterval = Duration.seconds(300)
    /// The longest interval is this time for each name, so that an idle machine's traffic does not grow with their number.
    static let intervalPerName = Duration.seconds(6 * 3600)
    /// The shortest time between two lookups of a name.
    static let spacing = Duration.seconds(5)
    /// The number of uses that cause a lookup at once after a quiet time. Further ones do so every `shortestInterval`.
    static let burst = 12

    private var entries: [String: Entry] = [:]
    /// When the latest use was noticed, until the names have been asked for.
    private var use: Instant?
    /// When a use may next cause a lookup.
    private var nextUse: Instant?

    mutating func noteUse(at now: Instant) { use = use ?? now }

    /// Returns the names to look up now. Pass each result to `record`.
    mutating func takeDue(of names: [String], at now: Instant) -> [String] {
        entries = entries.filter { names.contains($0.key) }
        let isSpaced = entries.values.allSatisfy { now >= $0.asked + Self.spacing }
        if use != nil, isSpaced, now >= nextUse ?? now {
            let earliest = now - Self.shortestInterval * Self.burst
            use = nil
            nextUse = max(nextUse ?? earliest, earliest) + Self.shortestInterval
            return names
        }
        return names.filter { name in entries[name].map { now >= $0.asked + $0.interval } ?? true }
    }

    mutating func record(_ outcome: Outcome, for name: String, at now: Instant) {
        let longest = Self.intervalPerName * max(entries.count, 1)
        var interval = Self.shortestInterval
        if outcome == .unchanged, let previous = entries[name] {
            // The interval follows the time for which the addresses have been seen to last.
            interval = min(previous.interval + (now - previous.asked), longest)
        }
        entries[name] = Entry(asked: now, interval: interval)
    }
}
