import Synchronization

/// A lock-free table of the last time that each key was recorded. A key's hash selects one slot, which a
/// colliding key overwrites.
final class RecentTimes: Sendable {
    private static let slotCount = 4096
    /// Each slot holds the upper half of a key's hash and a time in seconds since 1970.
    private let slots = InlineArray<4096, Atomic<UInt64>> { _ in Atomic(0) }

    /// Returns whether the key was recorded less than `span` before `now`, both in milliseconds. Returns
    /// false if its entry was overwritten.
    func has(_ key: Int, within span: Int64, of now: Int64) -> Bool {
        let entry = slots[Self.slot(key)].load(ordering: .relaxed)
        return entry >> 32 == Self.mark(key) && Self.isRecent(entry, span, now)
    }

    /// Returns whether no key was recorded in this key's slot within `span`, so that collisions cannot defeat
    /// a rate limit.
    func isFree(_ key: Int, for span: Int64, at now: Int64) -> Bool {
        !Self.isRecent(slots[Self.slot(key)].load(ordering: .relaxed), span, now)
    }

    func note(_ key: Int, at now: Int64) {
        let seconds = UInt64(UInt32(truncatingIfNeeded: now / 1000))
        slots[Self.slot(key)].store(Self.mark(key) << 32 | seconds, ordering: .relaxed)
    }

    private static func isRecent(_ entry: UInt64, _ span: Int64, _ now: Int64) -> Bool {
        (0..<span).contains(now - Int64(UInt32(truncatingIfNeeded: entry)) * 1000)
    }

    private static func slot(_ key: Int) -> Int { key & (slotCount - 1) }
    private static func mark(_ key: Int) -> UInt64 { UInt64(UInt(bitPattern: key)) >> 32 }
}
