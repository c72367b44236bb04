import OrderedCollections

/// A dictionary for large tables. Its empty buckets take a few bits each, while those of `Dictionary` take the size of
/// an entry, so it needs about half the memory.
struct CompactMap<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    private var entries = OrderedDictionary<Key, Value>()

    var count: Int { entries.count }
    var keys: some Sequence<Key> { entries.keys }

    subscript(key: Key) -> Value? {
        get { entries[key] }
        set { if let newValue { entries[key] = newValue } else { _ = removeValue(forKey: key) } }
    }

    mutating func updateValue(_ value: Value, forKey key: Key) -> Value? {
        entries.updateValue(value, forKey: key)
    }

    mutating func removeValue(forKey key: Key) -> Value? {
        guard let index = entries.index(forKey: key) else { return nil }
        // Only the last entry can be removed in constant time.
        entries.swapAt(index, entries.count - 1)
        return entries.removeLast().value
    }
}
