/// A bounded cache with SIEVE eviction (Zhang et al., NSDI 2024). A hit sets a bit and moves nothing. The
/// hand moves from the oldest entry to the newest and evicts the first that was not hit since it last passed.
struct SieveCache<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    private struct Entry: Sendable {
        let key: Key
        var cost: Int
        /// The next newer and older entries, or -1 if there is none.
        var newer: Int
        var older: Int
    }

    /// The maximum total cost.
    let limit: Int
    private(set) var cost = 0
    private var locations: [Key: Int] = [:]
    private var entries: [Entry?] = []
    /// Stored separately from the entries, so that a hit copies only the value.
    private var values: [Value?] = []
    private var visited: [Bool] = []
    private var free: [Int] = []
    private var newest = -1
    private var oldest = -1
    private var hand = -1

    init(limit: Int) {
        self.limit = limit
    }

    var count: Int { locations.count }

    mutating func value(for key: Key) -> Value? {
        guard let slot = locations[key] else { return nil }
        visited[slot] = true
        return values[slot]
    }

    /// Returns the value without counting an access.
    func peek(_ key: Key) -> Value? {
        locations[key].flatMap { values[$0] }
    }

    /// Adds or replaces a value. A value whose cost exceeds the limit is not stored.
    /// - Returns: the evicted values, which the caller should release outside any lock.
    mutating func insert(_ value: Value, for key: Key, cost added: Int) -> [Value] {
        var dropped: [Value] = []
        if let old = remove(key) { dropped.append(old) }
        guard added <= limit else { return dropped }
        while cost + added > limit, let victim = evict() { dropped.append(victim) }
        let entry = Entry(key: key, cost: added, newer: -1, older: newest)
        let slot: Int
        if let reused = free.popLast() {
            slot = reused
            (entries[slot], values[slot], visited[slot]) = (entry, value, false)
        } else {
            slot = entries.count
            entries.append(entry)
            values.append(value)
            visited.append(false)
        }
        if newest >= 0 { entries[newest]?.newer = slot } else { oldest = slot }
        newest = slot
        locations[key] = slot
        cost += added
        return dropped
    }

    mutating func remove(_ key: Key) -> Value? {
        guard let slot = locations[key] else { return nil }
        return removeEntry(slot)
    }

    private mutating func evict() -> Value? {
        var slot = hand >= 0 ? hand : oldest
        while slot >= 0, visited[slot] {
            visited[slot] = false
            let next = entries[slot]?.newer ?? -1
            slot = next >= 0 ? next : oldest
        }
        guard slot >= 0 else { return nil }
        hand = slot
        return removeEntry(slot)
    }

    private mutating func removeEntry(_ slot: Int) -> Value? {
        guard let entry = entries[slot] else { return nil }
        if hand == slot { hand = entry.newer }
        if entry.newer >= 0 { entries[entry.newer]?.older = entry.older } else { newest = entry.older }
        if entry.older >= 0 { entries[entry.older]?.newer = entry.newer } else { oldest = entry.newer }
        entries[slot] = nil
        free.append(slot)
        locations[entry.key] = nil
        cost -= entry.cost
        return values[slot].take()
    }
}
