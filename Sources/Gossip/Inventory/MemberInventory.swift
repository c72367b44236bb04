import Support

/// This node's replica of one member's inventory, and the progress of catching up with it.
///
/// Only the writer of a log is authoritative for its head. Reports from other members are hints, and the
/// changes that they relay are accepted until the writer's hash contradicts them.
package struct MemberInventory: Sendable {
    /// The result of applying changes or a head from the writer.
    package struct Outcome: Equatable {
        /// A sequence number that the writer has confirmed and that other members may not know yet.
        package let news: UInt64?
        /// The replica does not match the writer's hash, so the whole inventory is read again.
        package let wasWrong: Bool
    }

    package enum Source {
        case writer
        /// Another member's replica.
        case copy
    }

    /// The initial delay before a pull is retried.
    private static let timeout = Duration.milliseconds(500)
    private static let backoff = Backoff(initial: timeout, maximum: timeout * 16)

    package internal(set) var log: InventoryLog
    /// The highest sequence number that any member has reported.
    private var hinted: UInt64 = 0
    /// The last sequence number that the writer itself reported, with its hash.
    private var confirmed: (sequence: UInt64, hash: UInt64)?
    private var askedAt: GossipTime?
    private var attempts = 0
    /// Whether changes failed to match the writer's hash. Until they match, only the writer is queried and
    /// trusted.
    private var isSuspect = false
    /// The number of recent full reads, and the time of the last one.
    private var readings = 0
    private var readAt = GossipTime()
    /// No request is sent before this time.
    private var pausedUntil = GossipTime()
    private var snapshot: Snapshot?

    /// The pages received so far.
    private struct Snapshot: Sendable {
        /// The member whose replica is being read, or nil for the writer.
        let copy: Int?
        /// The log's sequence number when the first page was created.
        var sequence: UInt64?
        var ids: [UInt64] = []
    }

    package init(epoch: UInt64) { log = InventoryLog(epoch: epoch) }

    /// Whether the log is known to be ahead of this replica.
    package var isBehind: Bool { hinted > log.sequence }

    /// Whether the writer has reported its head, and this replica has caught up.
    var isCurrent: Bool { confirmed != nil && !isBehind }

    /// Records a hint that the log has reached a sequence number with these low 32 bits.
    /// - Returns: whether the hint is new.
    package mutating func noteHint(_ low: UInt32) -> Bool {
        // The hinted number is less than 2^31 ahead of the known one.
        let ahead = low &- UInt32(truncatingIfNeeded: log.sequence)
        guard ahead != 0, ahead < 1 << 31, log.sequence + UInt64(ahead) > hinted else { return false }
        hinted = log.sequence + UInt64(ahead)
        return true
    }

    /// Records the head that the writer reports.
    /// - Returns: nil if the head is invalid or older than the previous one.
    package mutating func confirm(sequence: UInt64, hash: UInt64, now: GossipTime) -> Outcome? {
        guard sequence <= InventoryLog.sequenceLimit, confirmed.map({ $0.sequence <= sequence }) ?? true
        else { return nil }
        let isNews = sequence > max(hinted, log.sequence)
        confirmed = (sequence, hash)
        hinted = sequence
        return Outcome(news: isNews ? sequence : nil, wasWrong: !verifyHash(now: now))
    }

    /// Applies the changes that follow sequence number `after`.
    /// - Parameter isOwn: the writer itself sent the changes. Relayed changes are accepted only up to the
    ///   hinted number.
    /// - Returns: nil if the changes cannot be applied.
    package mutating func apply(
        _ changes: [InventoryChange], after: UInt64, isOwn: Bool, now: GossipTime
    ) -> Outcome? {
        let isExpected = !isSuspect && after <= hinted && UInt64(changes.count) <= hinted - after
        let before = log.sequence
        guard isOwn || isExpected, log.apply(changes, after: after) else { return nil }
        // A useless response from another member does not reset the backoff. Otherwise this node would loop
        // forever, requesting changes that no member has.
        if log.sequence > before || isOwn && changes.isEmpty { (askedAt, attempts) = (nil, 0) }
        let isNews = isOwn && log.sequence > before
        // An empty response from the writer overrides the hints of other members.
        if isOwn { hinted = changes.isEmpty ? log.sequence : max(hinted, log.sequence) }
        return Outcome(news: isNews ? log.sequence : nil, wasWrong: !verifyHash(now: now))
    }

    /// Compares the replica with the writer's hash if both are at the same sequence number.
    /// - Returns: false on a mismatch, in which case the replica is discarded.
    private mutating func verifyHash(now: GossipTime) -> Bool {
        guard let confirmed else { return true }
        let isAhead = log.sequence > confirmed.sequence && hinted == confirmed.sequence
        guard isAhead || log.sequence == confirmed.sequence else { return true }
        if !isAhead, log.ids.hash == confirmed.hash {
            isSuspect = false
            return true
        }
        log = InventoryLog(epoch: log.epoch)
        isSuspect = true
        readAgain(now: now)
        return false
    }

    /// Backs off before repeated full reads, so that a writer that contradicts itself, or writes faster than
    /// it can be read, is not read endlessly.
    private mutating func readAgain(now: GossipTime) {
        if now - readAt > .seconds(30) { readings = 0 }
        pausedUntil = readings == 0 ? GossipTime() : now + Self.backoff.delay(doublings: readings)
        (readings, readAt) = (readings + 1, now)
        (askedAt, attempts) = (nil, 0)
    }

    /// Pauses pulls if the replica is current, so that upcoming changes are requested in one batch.
    mutating func rest(until time: GossipTime) { if !isBehind { pausedUntil = max(pausedUntil, time) } }

    /// Resets the backoff, because a member of this zone may have received the missing changes by now.
    mutating func resetBackoff() { if isBehind { (askedAt, attempts) = (nil, 0) } }

    /// Returns the source from which to pull the missing changes, or nil if no pull is due. Because the
    /// writer may be unresponsive, some pulls go to replicas, unless a replica has failed the writer's hash.
    /// - Parameter copies: how many of every four pulls go to a replica.
    package mutating func nextSource(now: GossipTime, copies: Int = 2) -> Source? {
        let pause = Self.backoff.delay(doublings: attempts)
        guard snapshot == nil, now >= pausedUntil, askedAt.map({ now >= $0 + pause }) ?? true else {
            return nil
        }
        askedAt = now
        attempts += 1
        let isForCopy = copies == 2 ? attempts.isMultiple(of: 2) : copies > 0 && !attempts.isMultiple(of: 4)
        return isForCopy && !isSuspect ? .copy : .writer
    }

    // MARK: snapshots

    /// Starts a snapshot read because the writer no longer has the missing changes.
    /// - Parameter copy: the member whose replica to read, or nil to read from the writer.
    /// - Returns: false if a read is in progress or there were too many recently.
    mutating func beginSnapshot(of copy: Int? = nil, now: GossipTime) -> Bool {
        guard snapshot == nil, now >= pausedUntil else { return false }
        readAgain(now: now)
        snapshot = Snapshot(copy: copy)
        return true
    }

    /// Whether a snapshot read is in progress.
    var isReading: Bool { snapshot != nil }

    /// The member whose replica is being read, or nil for the writer.
    var copyRead: Int? { snapshot?.copy }

    /// - Returns: the ID after which the next page starts, or nil if the snapshot is complete.
    /// - Throws: if the pages are inconsistent with each other or with the writer's hash. The caller must
    ///   then call `failSnapshot`.
    mutating func add(_ page: InventoryPage) throws(WireError) -> UInt64? {
        let first = snapshot?.sequence ?? page.sequence
        if let last = snapshot?.ids.last, let next = page.ids.first, next <= last {
            throw .malformed("the peer's cached content list is not sorted")
        }
        snapshot?.sequence = first
        snapshot?.ids += page.ids
        guard let ids = snapshot?.ids, ids.count <= InventoryLog.idLimit, page.epoch == log.epoch,
            first <= page.sequence
        else {
            throw .malformed(
                "the peer's cached content list was reset during the transfer, "
                    + "is too long, or contains an outdated page")
        }
        if page.hasMore { return page.ids.last }
        let whole = InventoryLog(epoch: page.epoch, sequence: first, sorted: ids)
        guard whole.ids.hash == page.hash || first < page.sequence else {
            throw .malformed("the peer's cached content list does not match its checksum")
        }
        snapshot = nil
        // The snapshot includes some of the changes made since its first page. All of them are pulled next:
        // applying a change twice is harmless, and the result is compared with the last page's hash.
        log = whole
        if confirmed.map({ $0.sequence < page.sequence }) ?? true { confirmed = (page.sequence, page.hash) }
        hinted = max(hinted, page.sequence)
        return nil
    }

    mutating func failSnapshot(now: GossipTime) {
        snapshot = nil
        askedAt = now
    }
}
