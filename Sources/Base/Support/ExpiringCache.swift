import DequeModule

/// A bounded map whose entries expire. When it is full, the oldest entry is evicted.
///
/// It is a pure value: the owner provides the locking and the time.
public struct ExpiringCache<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    public typealias Instant = ContinuousClock.Instant

    @usableFromInline struct Entry: Sendable {
        @usableFromInline var value: Value
        @usableFromInline var until: Instant
        /// The insertion sequence number. A key that is set again moves to the end of the eviction order.
        var number: UInt64
    }

    /// The maximum number of entries.
    private let limit: Int
    @usableFromInline var entries: [Key: Entry] = [:]
    private var order: Deque<(key: Key, number: UInt64)> = []
    private var next: UInt64 = 0

    package init(limit: Int) { self.limit = limit }

    package var count: Int { entries.count }

    /// Inlinable, because every request with credentials performs lookups.
    @inlinable public func value(for key: Key, now: Instant) -> Value? {
        guard let entry = entries[key], now < entry.until else { return nil }
        return entry.value
    }

    package mutating func set(_ value: Value, for key: Key, until: Instant) {
        entries[key] = Entry(value: value, until: until, number: next)
        order.append((key, next))
        next += 1
        while entries.count > limit, let oldest = order.popFirst() {
            if isCurrent(oldest) { entries[oldest.key] = nil }
        }
        // Drop the queue items of replaced and removed entries, which would otherwise accumulate.
        if order.count > 2 * limit { order = Deque(order.filter { isCurrent($0) }) }
    }

    private func isCurrent(_ slot: (key: Key, number: UInt64)) -> Bool {
        entries[slot.key]?.number == slot.number
    }

    package mutating func remove(_ key: Key) { entries[key] = nil }
}
