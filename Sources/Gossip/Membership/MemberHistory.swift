import Support

/// How long a member has been reachable, and how long it has been gone. Both are measured with the monotonic clock
/// and survive restarts.
struct MemberHistory: Sendable {
    /// A member that has been reachable for this long in total is never forgotten.
    static let longLife = Duration.seconds(12 * 3600)
    /// The largest time that is stored or accepted, in seconds.
    private static let secondsLimit: UInt64 = 1 << 32

    /// The time for which the member was reachable before `changed`.
    private var earlierPresence = Duration.zero
    /// The time for which the member had been gone at `changed`, or nil if it is reachable.
    private var earlierAbsence: Duration?
    private var changed: GossipTime
    /// Whether the member may be much older than this history shows, as after an upgrade from release 0.5.0.
    var isIncomplete = false

    /// Creates the history of a member that has just become reachable.
    init(presence: Duration = .zero, now: GossipTime) { (earlierPresence, changed) = (presence, now) }

    /// The total time for which the member has been reachable.
    func presence(now: GossipTime) -> Duration {
        earlierAbsence == nil ? earlierPresence + (now - changed) : earlierPresence
    }

    /// The time since the member was last reachable.
    func absence(now: GossipTime) -> Duration { earlierAbsence.map { $0 + (now - changed) } ?? .zero }

    mutating func set(isReached: Bool, now: GossipTime) {
        guard isReached != (earlierAbsence == nil) else { return }
        (earlierPresence, earlierAbsence, changed) = (presence(now: now), isReached ? nil : .zero, now)
    }

    mutating func markLongLived() { earlierPresence = max(earlierPresence, Self.longLife) }

    /// Adds the time for which this node was stopped, if the member was already gone before.
    mutating func addDowntime(_ downtime: Duration) { earlierAbsence = earlierAbsence.map { $0 + downtime } }

    // MARK: encoding

    /// Reads the histories that follow `count` records.
    /// - Returns: nil unless exactly that many follow.
    static func readList(from reader: inout WireReader, count: Int, now: GossipTime) -> [MemberHistory]? {
        guard (try? reader.readCount(limit: count)) == count else { return nil }
        return try? (0..<count).map { _ in try MemberHistory(from: &reader, now: now) }
    }

    static func write(_ histories: [MemberHistory], to writer: inout WireWriter, now: GossipTime) {
        writer.writeNumber(histories.count)
        for history in histories { history.write(to: &writer, now: now) }
    }

    private init(from reader: inout WireReader, now: GossipTime) throws(WireError) {
        let flags: UInt8 = try reader.read()
        earlierPresence = .seconds(try reader.readNumber(limit: Self.secondsLimit))
        let absence = Duration.seconds(try reader.readNumber(limit: Self.secondsLimit))
        (earlierAbsence, isIncomplete, changed) = (flags & 1 != 0 ? absence : nil, flags & 2 != 0, now)
    }

    private func write(to writer: inout WireWriter, now: GossipTime) {
        writer.write(UInt8((earlierAbsence == nil ? 0 : 1) | (isIncomplete ? 2 : 0)))
        for span in [presence(now: now), absence(now: now)] {
            writer.writeNumber(min(UInt64(span.components.seconds), Self.secondsLimit))
        }
    }
}
