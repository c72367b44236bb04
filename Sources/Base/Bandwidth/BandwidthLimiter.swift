import Synchronization

/// Counts the bytes that arrive over the WAN link of this node's zone and limits them to the scheduled rate.
/// Uploads to upstreams are limited to the same rate separately, because a link carries both directions at once.
///
/// Content served from the store to clients and to peers in the same zone never passes through the limiter.
public final class BandwidthLimiter: Sendable {
    private struct Waiter {
        let flow: Flow
        let continuation: CheckedContinuation<Void, Never>
    }

    private struct State {
        var rates: BandwidthSchedule
        var shares: BandwidthScheduler
        var waiters: [UInt64: Waiter] = [:]
        /// When the waiters are checked next.
        var alarm: ContinuousClock.Instant?
        /// When the rate was last looked up in the schedule.
        var lastLookup: ContinuousClock.Instant
    }

    /// The interval for rechecking the schedule and the priorities of flows, which clients may have joined.
    private static let checkInterval = Duration.milliseconds(500)

    /// Received bytes by source. Bytes from peers in the same zone did not use the WAN link.
    public let received = ReceivedBytes(
        "edgenode_received_bytes_total", "Content bytes received, by source.", label: "from")
    public let link = LinkBytes()
    private let state: Mutex<State>
    private let uploads = Mutex(UploadPacer())

    public init(_ rates: BandwidthSchedule = BandwidthSchedule()) {
        let now = ContinuousClock.now
        state = Mutex(
            State(
                rates: rates, shares: BandwidthScheduler(rate: rates.rate(at: .now), now: now),
                lastLookup: now)
        )
    }

    /// Applies a new schedule immediately.
    public func setSchedule(_ rates: BandwidthSchedule) {
        resume { state in
            state.rates = rates
            state.shares.set(rate: rates.rate(at: .now), now: .now)
            return []
        }
    }

    /// The current limit in bytes per second, or 0 if unlimited.
    public var rate: Int64 {
        let rates = state.withLock { $0.rates }
        // Reading the local time costs a system call, and this runs for every read from an upstream.
        return rates.rules.isEmpty ? rates.usual : rates.rate(at: .now)
    }

    /// The preferred request size in bytes, for callers that can choose one.
    public var grain: Int64 { state.withLock { $0.shares.grain } }

    /// Opens a stream for a download over the WAN link.
    /// - Parameter expecting: The size of the download in bytes, if known in advance.
    public func stream(for flow: Flow? = .current, expecting: Int64? = nil) -> ThrottledStream {
        let flow = flow ?? Flow(Flow.isPrefetch ? .brief : .client)
        let id = state.withLock {
            $0.shares.begin(
                for: flow.id, flow.priority, isLarge: flow.isLarge, expecting: expecting,
                past: flow.past)
        }
        return ThrottledStream(id: id, flow: flow, bandwidth: self)
    }

    /// Waits until the next part of an upload may be sent.
    /// - Returns: The size of that part in bytes, at most `count`.
    /// - Throws: `CancellationError`.
    public func waitToSend(upTo count: Int) async throws -> Int {
        let (rate, now) = (self.rate, ContinuousClock.now)
        let part = uploads.withLock { $0.reserve(upTo: count, rate: rate, now: now) }
        if part.start > now { try await Task.sleep(until: part.start, tolerance: .zero) }
        return part.count
    }

    fileprivate func waitForBandwidth(_ id: UInt64, _ flow: Flow) async {
        let isFree = state.withLock { state in
            let now = ContinuousClock.now
            lookUpRate(&state, now)
            return flow.priority != .ahead && state.shares.passes(flow.priority, now: now)
        }
        if isFree { return }
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                resume { state in
                    guard !Task.isCancelled else { return [continuation] }
                    state.waiters[id] = Waiter(flow: flow, continuation: continuation)
                    state.shares.ask(id)
                    return []
                }
            }
        } onCancel: {
            resume { state in
                state.shares.withdraw(id)
                return state.waiters.removeValue(forKey: id).map { [$0.continuation] } ?? []
            }
        }
    }

    fileprivate func recordReceived(_ count: Int, _ id: UInt64) {
        state.withLock { $0.shares.recordReceived(Int64(count), id, now: .now) }
    }

    fileprivate func end(_ id: UInt64, _ flow: Flow) {
        resume { state in
            if let past = state.shares.end(id) { flow.past = past }
            return []
        }
    }

    /// Applies `change` to the state, then resumes the waiters that may proceed.
    private func resume(
        _ change: (inout State) -> [CheckedContinuation<Void, Never>]
    ) {
        let (ready, alarm) = state.withLock { state in
            let ready = change(&state)
            return (ready + next(&state), newAlarm(&state))
        }
        for continuation in ready { continuation.resume() }
        guard let alarm else { return }
        Task.detached {
            try? await Task.sleep(until: alarm, tolerance: .zero)
            self.resume { state in
                if state.alarm == alarm { state.alarm = nil }
                return []
            }
        }
    }

    private func next(_ state: inout State) -> [CheckedContinuation<Void, Never>] {
        guard !state.waiters.isEmpty else { return [] }
        let now = ContinuousClock.now
        lookUpRate(&state, now)
        for waiter in state.waiters.values {
            state.shares.set(waiter.flow.id, waiter.flow.priority)
        }
        var ready: [CheckedContinuation<Void, Never>] = []
        while let id = state.shares.grant(now: now) {
            if let waiter = state.waiters.removeValue(forKey: id) { ready.append(waiter.continuation) }
        }
        return ready
    }

    private func lookUpRate(_ state: inout State, _ now: ContinuousClock.Instant) {
        guard !state.rates.rules.isEmpty, now - state.lastLookup >= Self.checkInterval else { return }
        state.lastLookup = now
        state.shares.set(rate: state.rates.rate(at: .now), now: now)
    }

    /// Returns the time of the next check, or nil if none is needed or an earlier one is already scheduled.
    private func newAlarm(_ state: inout State) -> ContinuousClock.Instant? {
        let now = ContinuousClock.now
        guard let due = state.shares.due(now: now).map({ min($0, now + Self.checkInterval) }),
            state.alarm.map({ due < $0 }) ?? true
        else { return nil }
        state.alarm = due
        return due
    }
}

/// The rate-limited download of one request over the WAN link. The stream ends when it is deallocated.
public final class ThrottledStream: Sendable {
    private let id: UInt64
    private let flow: Flow
    private let bandwidth: BandwidthLimiter
    private let hasBegun = Atomic(false)
    private let heldBack = Atomic(false)

    fileprivate init(id: UInt64, flow: Flow, bandwidth: BandwidthLimiter) {
        (self.id, self.flow, self.bandwidth) = (id, flow, bandwidth)
    }

    deinit { bandwidth.end(id, flow) }

    /// The current limit of all streams together in bytes per second, or 0 if unlimited.
    public var rate: Int64 { bandwidth.rate }

    /// Waits until more bytes may be read. Returns immediately if the task is cancelled.
    public func waitForBandwidth() async {
        let start = ContinuousClock.now
        await bandwidth.waitForBandwidth(id, flow)
        if hasBegun.load(ordering: .relaxed), ContinuousClock.now - start > .seconds(5) {
            heldBack.store(true, ordering: .relaxed)
        }
    }

    /// Records that `count` bytes were received.
    public func recordReceived(_ count: Int) {
        hasBegun.store(true, ordering: .relaxed)
        bandwidth.recordReceived(count, id)
    }

    /// Whether the transfer was ever paused for so long that the sender may have timed out.
    public var wasHeldBack: Bool { heldBack.load(ordering: .relaxed) }
}
