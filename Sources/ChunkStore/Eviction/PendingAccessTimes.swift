/// Buffers accesses before they are written to the index, merging repeated accesses to the same name.
struct PendingAccessTimes: Sendable {
    /// The maximum time between writes, in milliseconds. The shorter one applies when the buffer is full.
    private static let timeout: Int64 = 600_000
    private static let timeoutWithMany: Int64 = 60_000
    /// The buffer's capacity. Further accesses are dropped until the next write; frequently used names will
    /// recur.
    private static let many = 4 * HotCache.Accesses.limit

    private(set) var touches = HotCache.Accesses()
    /// The time of the last write.
    private var written: Int64 = 0

    /// - Returns: the accesses to write now, or nil if no write is due.
    mutating func add(_ more: HotCache.Accesses, at now: Int64, isWritten: Bool) -> HotCache.Accesses? {
        if isWritten || touches.count < Self.many { touches.add(more) }
        let timeout = touches.count < Self.many ? Self.timeout : Self.timeoutWithMany
        guard touches.count > 0, isWritten || !(0..<timeout).contains(now - written) else { return nil }
        written = now
        defer { touches = HotCache.Accesses() }
        return touches
    }
}
