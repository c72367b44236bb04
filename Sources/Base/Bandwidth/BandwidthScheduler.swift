/// A pure state machine that divides the WAN bandwidth among streams. Its inputs are requests, received byte
/// counts and the time; its output is the stream that may read next.
///
/// A stream receives a grant, reads, and requests the next grant. Under contention, small bodies get half of
/// the bandwidth, the beginnings of large bodies a quarter, and the remainders of large bodies a quarter.
/// Among the remainders, the flow that has received the fewest bytes goes next. Bandwidth that one of the
/// three stages does not use goes to the others. A small body therefore does not wait behind large ones, and
/// small bodies cannot starve large ones. Stages and flows are ordered by start-time fair queueing (Goyal,
/// Vin, Cheng 1996). Regardless of the rate, prefetching proceeds only while no client download is active.
package struct BandwidthScheduler: Sendable {
    package typealias Instant = ContinuousClock.Instant

    /// The usage of a flow, which is carried over from one of its streams to the next.
    package struct Past: Sendable {
        fileprivate var received: Int64 = 0
        /// The flow's virtual time: bytes received after its beginning, counted from the level of the other
        /// flows at that point.
        fileprivate var had: Int64 = 0

        package init() {}

        fileprivate mutating func add(_ bytes: Int64) {
            if received >= BandwidthScheduler.beginning { had += bytes }
            received += bytes
        }
    }

    private enum Stage: Int {
        case small
        case beginning
        case rest

        /// The cost of one byte, which gives each stage its share of the bandwidth.
        var weight: Int64 { self == .small ? 1 : 2 }
    }

    /// The state shared by all streams of one flow.
    private struct Share: Sendable {
        let isLarge: Bool
        var past: Past
        var priority: Flow.Priority
        var streams = 0

        var stage: Stage {
            past.received >= BandwidthScheduler.beginning ? .rest : isLarge ? .beginning : .small
        }
    }

    private struct Stream: Sendable {
        let flow: UInt64
        /// The number of bytes that the first grant covers, or nil if the size is unknown.
        let expected: Int64?
        /// Bytes that have been charged but not yet received.
        var credit: Int64 = 0
        var received: Int64 = 0
        /// The stream's position in the request order, or nil while it is not waiting.
        var queuePosition: UInt64?
    }

    /// The maximum idle time that is compensated, because waiters wake up slightly late. A longer idle period
    /// means that no stream was waiting.
    static let slack = Duration.milliseconds(200)
    /// The number of initial bytes of a flow that take precedence over the remainders of other flows.
    /// Manifests and lists are rarely larger.
    package static let beginning: Int64 = 256 << 10
    /// How long prefetching pauses after the last client traffic, because the client's next request may
    /// follow.
    package static let quiet = Duration.seconds(1)

    /// Bytes per second, or 0 if unlimited.
    package private(set) var rate: Int64
    /// When the link will have transferred all charged bytes.
    private var free: Instant
    private var shares: [UInt64: Share] = [:]
    private var streams: [UInt64: Stream] = [:]
    private var next: UInt64 = 0
    private var lastQueuePosition: UInt64 = 0
    /// The virtual time of the most recently granted flow in the `rest` stage.
    private var level: Int64 = 0
    /// The virtual time of each stage, and that of the most recently granted stage.
    private var stages: [Int64] = [0, 0, 0]
    private var stageLevel: Int64 = 0
    /// When a client download was last active.
    private var clients: Instant?
    /// A moving average of the stream size, with long streams capped. A new stream is charged this amount in
    /// advance.
    private var usual = 4096.0

    package init(rate: Int64 = 0, now: Instant) {
        self.rate = rate
        free = now
    }

    /// The number of bytes that one grant covers: an eighth of a second at the current rate.
    package var grain: Int64 { rate == 0 ? .max : min(max(rate / 8, 4 << 10), 256 << 10) }

    /// Changes the rate. Outstanding debt is counted in bytes, so a higher rate pays it off sooner.
    package mutating func set(rate: Int64, now: Instant) {
        guard rate != self.rate else { return }
        let debt = max(.zero, free - now) / .seconds(1) * Double(self.rate)
        self.rate = rate
        free = now
        charge(Int64(debt), now: now)
    }

    // MARK: streams

    /// Registers a stream and returns its ID.
    /// - Parameters:
    ///   - isLarge: Whether the flow is expected to fetch a large body.
    ///   - past: The value that `end` returned when the flow's last stream ended.
    package mutating func begin(
        for flow: UInt64, _ priority: Flow.Priority, isLarge: Bool = false, expecting: Int64? = nil,
        past: Past = Past()
    ) -> UInt64 {
        next += 1
        streams[next] = Stream(flow: flow, expected: expecting)
        shares[flow, default: Share(isLarge: isLarge, past: past, priority: priority)].streams += 1
        return next
    }

    /// Updates the priority of a flow after a client has joined it or the last client has left.
    package mutating func set(_ flow: UInt64, _ priority: Flow.Priority) {
        shares[flow]?.priority = priority
    }

    /// Queues the stream. It may read once `grant` returns its ID.
    package mutating func ask(_ id: UInt64) {
        guard let flow = streams[id]?.flow, let had = shares[flow]?.past.had else { return }
        lastQueuePosition += 1
        streams[id]?.queuePosition = lastQueuePosition
        // An idle flow does not accumulate credit.
        shares[flow]?.past.had = max(had, level)
    }

    /// Removes the stream from the queue.
    package mutating func withdraw(_ id: UInt64) { streams[id]?.queuePosition = nil }

    /// Records that the stream received `count` bytes.
    package mutating func recordReceived(_ count: Int64, _ id: UInt64, now: Instant) {
        guard var stream = streams[id] else { return }
        stream.received += count
        let beyond = max(0, count - stream.credit)
        stream.credit = max(0, stream.credit - count)
        streams[id] = stream
        if shares[stream.flow]?.priority == .client { clients = now }
        // Bytes received while the rate is unlimited are not charged later.
        guard rate > 0, let stage = shares[stream.flow]?.stage else { return }
        stages[stage.rawValue] += beyond * stage.weight
        shares[stream.flow]?.past.add(beyond)
        charge(beyond, now: now)
    }

    /// Ends the stream, successful or not, and refunds the bytes that were charged but not received.
    /// - Returns: The flow's usage if this was its last open stream.
    @discardableResult
    package mutating func end(_ id: UInt64) -> Past? {
        guard let stream = streams.removeValue(forKey: id) else { return nil }
        if rate > 0 { free -= time(of: stream.credit) }
        if stream.expected == nil {
            usual += (Double(min(max(stream.received, 512), 64 << 10)) - usual) / 8
        }
        guard var share = shares[stream.flow] else { return nil }
        share.past.add(-stream.credit)
        share.streams -= 1
        shares[stream.flow] = share.streams > 0 ? share : nil
        return share.streams > 0 ? nil : share.past
    }

    // MARK: scheduling

    /// Returns the stream that may read next, or nil if none is waiting or the link is busy. Call it until it
    /// returns nil.
    package mutating func grant(now: Instant) -> UInt64? {
        guard let (id, stream, share) = first(now: now), rate == 0 || stream.credit > 0 || free <= now
        else { return nil }
        streams[id]?.queuePosition = nil
        if share.priority == .client { clients = now }
        guard rate > 0, stream.credit == 0 else { return id }
        let bytes = stream.received > 0 ? grain : min(stream.expected ?? Int64(usual), grain)
        let stage = share.stage
        if stage == .rest { level = max(level, share.past.had) }
        stageLevel = max(stageLevel, stages[stage.rawValue])
        stages[stage.rawValue] = stageLevel + bytes * stage.weight
        streams[id]?.credit = bytes
        shares[stream.flow]?.past.add(bytes)
        charge(bytes, now: now)
        return id
    }

    /// Returns whether a stream that is not a prefetch may read without queueing.
    package mutating func passes(_ priority: Flow.Priority, now: Instant) -> Bool {
        if rate == 0, priority == .client { clients = now }
        return rate == 0
    }

    /// Returns when to call `grant` again, or nil if no stream is waiting.
    package func due(now: Instant) -> Instant? {
        guard streams.values.contains(where: { $0.queuePosition != nil }) else { return nil }
        guard first(now: now) != nil else { return clients.map { $0 + Self.quiet } ?? now }
        return rate == 0 ? now : free
    }

    private func first(now: Instant) -> (UInt64, Stream, Share)? {
        let isQuiet = clients.map { now - $0 >= Self.quiet } ?? true
        var best: (id: UInt64, stream: Stream, share: Share)?
        for (id, stream) in streams where stream.queuePosition != nil {
            guard let share = shares[stream.flow], isQuiet || share.priority != .ahead else { continue }
            if let best, sortKey(of: stream, share) >= sortKey(of: best.stream, best.share) { continue }
            best = (id, stream, share)
        }
        return best
    }

    /// Returns the sort key of a stream. Prefetches sort last, and streams with unused credit first.
    private func sortKey(of stream: Stream, _ share: Share) -> (Int, Int, Int64, Int, Int64, UInt64) {
        let stage = share.stage
        return (
            share.priority == .ahead ? 1 : 0, stream.credit > 0 ? 0 : 1,
            max(stages[stage.rawValue], stageLevel), stage.rawValue, stage == .rest ? share.past.had : 0,
            stream.queuePosition ?? 0
        )
    }

    private mutating func charge(_ bytes: Int64, now: Instant) {
        guard rate > 0, bytes > 0 else { return }
        free = (now - free > Self.slack ? now : free) + time(of: bytes)
    }

    private func time(of bytes: Int64) -> Duration { .seconds(Double(bytes) / Double(rate)) }
}
