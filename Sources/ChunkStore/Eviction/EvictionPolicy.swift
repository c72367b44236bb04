/// An object as the eviction policy sees it.
package struct EvictionCandidate: Hashable, Sendable {
    /// The blob's row in the index, or the negated ID of a parked partial.
    package var key: Int64
    /// The bytes that its eviction frees.
    package var size: Int64
    package var use: ContentUse
    /// The share of its size that a deduplicated blob takes.
    package var share: Float = 1
    /// Whether it is a record in a pack.
    package var isSmall: Bool
    /// Whether its use is that of an image which needs it.
    package var isPart = false
    /// Whether other content was found to need it. It then comes after everything else.
    package fileprivate(set) var isNeeded = false

    package init(key: Int64, size: Int64, use: ContentUse, isSmall: Bool = false) {
        self.key = key
        self.size = size
        self.use = use
        self.isSmall = isSmall
    }

    /// Returns whether both are layers of the same image, which leave together.
    package func belongs(with other: EvictionCandidate) -> Bool {
        isPart && other.isPart && !isSmall && !other.isSmall && abs(use.last - other.use.last) < 20
            && abs(use.count - other.use.count) < 0.1
    }

    package func value(as standing: CopyStanding, by rule: ValueRule, at now: Int64) -> CopyValue {
        let value = rule.value(of: use, as: standing, at: now)
        return share == 1 ? value : value.stored(inShare: Double(share))
    }
}

/// Orders a store's objects by their value as only copies. It is a pure value.
///
/// Values change with time, so the order is computed for one moment. A large store reuses it for a while.
package struct EvictionPolicy: Sendable {
    private struct Place: Comparable {
        let value: CopyValue
        let isNeeded: Bool
        let isSmall: Bool
        let key: Int64

        /// The layers of an image go before its manifest.
        static func < (left: Place, right: Place) -> Bool {
            guard left.isNeeded == right.isNeeded else { return right.isNeeded }
            guard left.value == right.value else { return left.value < right.value }
            return left.isSmall == right.isSmall ? left.key < right.key : right.isSmall
        }
    }

    private var candidates: [Int64: EvictionCandidate] = [:]
    /// Ascending. It may have places of objects that have gone or changed.
    private var order: [Place] = []
    private var orderedAt: Int64?
    /// When the marks of needed objects were last removed.
    private var unmarkedAt: Int64 = 0
    /// The objects that have come or changed since the last `reconsider`.
    private var changed: Set<Int64> = []
    /// The position in `order` up to which this pass has evicted or skipped everything.
    private var position = 0
    /// An upper bound of the disk space of the small objects, including their record headers.
    private(set) var smallBytes: Int64 = 0

    package init() {}

    package var count: Int { candidates.count }

    package subscript(key: Int64) -> EvictionCandidate? { candidates[key] }

    /// Adds or replaces an object. It can be chosen after the next `reconsider`.
    package mutating func insert(_ candidate: EvictionCandidate) {
        remove(candidate.key)
        candidates[candidate.key] = candidate
        smallBytes += Self.smallBytes(of: candidate)
        if orderedAt != nil { changed.insert(candidate.key) }
    }

    package mutating func set(_ use: ContentUse, of key: Int64) {
        guard var candidate = candidates[key], candidate.use != use else { return }
        candidate.use = use
        insert(candidate)
    }

    /// Moves objects to the end of the order for a while, so that each pass need not examine them again.
    package mutating func markNeeded(_ keys: [Int64]) {
        for case var candidate? in keys.map({ candidates[$0] }) where !candidate.isNeeded {
            candidate.isNeeded = true
            insert(candidate)
        }
    }

    package mutating func remove(_ key: Int64) {
        if let old = candidates.removeValue(forKey: key) { smallBytes -= Self.smallBytes(of: old) }
        changed.remove(key)
    }

    package mutating func remove(where isGone: (Int64) -> Bool) {
        for key in candidates.keys.filter(isGone) { remove(key) }
    }

    /// Begins a pass with all objects, also those that were skipped earlier.
    package mutating func reconsider(at now: Int64) {
        defer {
            changed = []
            position = 0
        }
        // The order of a million objects takes about 0.2 seconds, and lasts 100.
        guard let time = orderedAt, (0..<Int64(count / 10)).contains(now - time), order.count < 2 * count
        else {
            orderedAt = now
            if !(0..<10 * Int64(count)).contains(now - unmarkedAt) {
                unmarkedAt = now
                for key in candidates.filter(\.value.isNeeded).keys { candidates[key]?.isNeeded = false }
            }
            order = candidates.values.map { Self.place(of: $0, at: now) }.sorted()
            return
        }
        // The sort merges the two runs in linear time.
        let added = changed.compactMap { candidates[$0] }.map { Self.place(of: $0, at: time) }
        guard !added.isEmpty else { return }
        order += added.sorted()
        order.sort()
    }

    /// Removes and returns the next victim, or nil if nothing is evictable. Objects that cannot be evicted
    /// now are skipped until `reconsider`.
    package mutating func evict(_ isEvictable: (EvictionCandidate) -> Bool) -> EvictionCandidate? {
        while position < order.count {
            position += 1
            guard let candidate = current(order[position - 1]), isEvictable(candidate) else { continue }
            remove(candidate.key)
            return candidate
        }
        return nil
    }

    /// Returns the least valuable objects, in order, until they have `bytes` and their last image is whole. They
    /// stay in place.
    package func lowest(bytes: Int64, among isCandidate: (EvictionCandidate) -> Bool)
        -> [EvictionCandidate]
    {
        var found: [EvictionCandidate] = []
        var left = bytes
        for place in order[position...] {
            guard let candidate = current(place), candidate.key != found.last?.key else { continue }
            guard left > 0 || found.last.map(candidate.belongs(with:)) == true else { break }
            guard isCandidate(candidate) else { continue }
            found.append(candidate)
            left -= candidate.size
        }
        return found
    }

    private func current(_ place: Place) -> EvictionCandidate? {
        guard let candidate = candidates[place.key], let orderedAt, !changed.contains(place.key),
            Self.place(of: candidate, at: orderedAt) == place
        else { return nil }
        return candidate
    }

    private static func place(of candidate: EvictionCandidate, at time: Int64) -> Place {
        let value = candidate.value(as: .only, by: ValueRule(), at: time)
        return Place(
            value: value, isNeeded: candidate.isNeeded, isSmall: candidate.isSmall, key: candidate.key)
    }

    private static func smallBytes(of candidate: EvictionCandidate) -> Int64 {
        candidate.isSmall ? candidate.size + 128 : 0
    }
}
