import Glibc

/// How recently and how often an image or a module has been pulled. Times are in milliseconds.
package struct ContentUse: Hashable, Sendable {
    /// Requests that follow each other more closely belong to one pull.
    package static let pullGap: Int64 = 2000
    package static let countLimit = 64.0
    private static let halfLife = 3 * 86_400_000.0

    /// The time of the last pull.
    package private(set) var last: Int64
    /// The number of pulls at that time. A pull counts half after three days.
    package let count: Double

    package init(last: Int64, count: Double = 1) {
        self.last = last
        self.count = min(max(count, 1), Self.countLimit)
    }

    package func count(at time: Int64) -> Double {
        count * exp2(-Double(max(0, time - last)) / Self.halfLife)
    }

    /// Returns the use after further pulls, which have ended at `time`.
    package func adding(_ pulls: Double, at time: Int64) -> ContentUse {
        ContentUse(last: max(last, time), count: count(at: time) + pulls)
    }

    /// Returns the use of evicted content that has been fetched again. If every return counted as a whole pull, a loop
    /// that exceeds the store would always evict what it needs next. With unequal shares, a fixed part of it stays.
    /// - Parameter lot: a random number that is always the same for the content.
    package func returning(at time: Int64, lot: UInt8) -> ContentUse { adding(Double(lot) / 255, at: time) }

    /// Joins two accounts of the same content. They may include the same pulls, so their counts are not added. The
    /// result therefore does not depend on how often an account is merged.
    package func merged(with other: ContentUse) -> ContentUse {
        let time = max(last, other.last)
        return ContentUse(last: time, count: max(count(at: time), other.count(at: time)))
    }

    /// Returns whether this account has a pull that the other lacks. Travel between nodes changes a use slightly.
    package func adds(to other: ContentUse) -> Bool {
        last - other.last >= Self.pullGap || count(at: other.last) > other.count + 0.1
    }

    /// Returns the same use on a clock that is ahead by `offset`.
    package func shifted(by offset: Int64) -> ContentUse {
        var use = self
        use.last += offset
        return use
    }
}
