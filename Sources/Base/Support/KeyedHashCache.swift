import Synchronization

/// Caches an integer per key without storing the keys. A key is identified by two hashes, 128 bits in total,
/// that are seeded with a per-process secret, so an attacker cannot construct a collision.
///
/// The table starts small and doubles up to its limit. After that, a new key replaces an old one.
package final class KeyedHashCache: Sendable {
    private struct Slot {
        var first = 0
        var second = 0
        var value: Int32 = 0
        var isTaken = false
    }
    private struct State {
        var slots = [Slot](repeating: Slot(), count: 1024)
        var taken = 0
    }

    private let limit: Int
    private let state = Mutex(State())

    /// - Parameter limit: The maximum number of keys, a power of two. Each takes 24 bytes.
    package init(limit: Int = 1 << 17) { self.limit = limit }

    /// Returns the cached value for `key`. On a miss, calls `find` and caches the result.
    package func value(for key: some Hashable, else find: () -> Int32) -> Int32 {
        let (first, second) = Self.hashes(of: key)
        let known = state.withLock { state -> Int32? in
            let slot = state.slots[first & (state.slots.count - 1)]
            return slot.isTaken && slot.first == first && slot.second == second ? slot.value : nil
        }
        if let known { return known }
        let value = find()
        state.withLock { state in
            if state.taken * 2 > state.slots.count, state.slots.count < limit { Self.grow(&state) }
            let index = first & (state.slots.count - 1)
            if !state.slots[index].isTaken { state.taken += 1 }
            state.slots[index] = Slot(first: first, second: second, value: value, isTaken: true)
        }
        return value
    }

    private static func grow(_ state: inout State) {
        let old = state.slots
        state = State(slots: [Slot](repeating: Slot(), count: old.count * 2), taken: 0)
        for slot in old where slot.isTaken {
            state.slots[slot.first & (state.slots.count - 1)] = slot
            state.taken += 1
        }
    }

    private static func hashes(of key: some Hashable) -> (Int, Int) {
        var hasher = Hasher()
        hasher.combine(key)
        var other = Hasher()
        other.combine(1 as UInt8)
        other.combine(key)
        return (hasher.finalize(), other.finalize())
    }
}
