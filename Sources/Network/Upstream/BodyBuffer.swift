import DequeModule
import NIOCore
import Synchronization

/// Buffers an upstream's response body between the connection and its single consumer. It coalesces small
/// parts while the consumer is busy, applies backpressure when the buffer is full, and detects stalls.
///
/// Only time during which the consumer waits and the connection is being read counts toward a stall. A slow
/// consumer, such as a slow client, therefore never causes one, and neither does throttling by the bandwidth
/// limiter. A trickle also counts as a stall: at least `minimumProgress` bytes must arrive within each
/// `stall` of waiting.
final class BodyBuffer: UpstreamBody {
    struct Limits: Sendable {
        var stall: Duration
        /// The minimum number of bytes that must arrive within each `stall` of waiting.
        var minimumProgress: Int
        /// The number of buffered bytes at which backpressure starts.
        var window = 512 * 1024
        /// Parts are coalesced up to this many bytes. Above that, the copy costs more than handling another
        /// part.
        var joined = 64 * 1024
        /// The maximum size of the body in bytes.
        var total: Int64
    }

    private struct State {
        var parts: Deque<ByteBuffer> = []
        /// Bytes in `parts`.
        var waiting = 0
        var received: Int64 = 0
        var end: Result<Void, UpstreamFailure>?
        var consumer: CheckedContinuation<Void, Never>?
        var producer: CheckedContinuation<Void, Never>?
        /// The tasks that `update` resumes.
        var woken: [CheckedContinuation<Void, Never>] = []
        var pump: Task<Void, Never>?
        var waited: Duration = .zero
        var progress = 0
        /// When the current wait becomes a stall, or nil while the consumer is not waiting.
        var deadline: ContinuousClock.Instant?
        /// When the current pause in reading began, and the total duration of earlier pauses.
        var heldSince: ContinuousClock.Instant?
        var held = Duration.zero
        /// The stall timer. It never fires later than `deadline`, so one timer serves many waits. Scheduling
        /// and cancelling a timer each wake an event loop.
        var timer: Scheduled<Void>?
    }

    private let state = Mutex(State())
    private let upstream: String
    private let expected: Int64?
    private let limits: Limits
    private let eventLoop: any EventLoop

    init(upstream: String, expected: Int64?, limits: Limits, eventLoop: any EventLoop) {
        self.upstream = upstream
        self.expected = expected
        self.limits = limits
        self.eventLoop = eventLoop
    }

    deinit {
        // The pump retains this object only while it delivers a part, so releasing the object ends the
        // transfer.
        let (pump, timer) = state.withLock { ($0.pump, $0.timer) }
        pump?.cancel()
        timer?.cancel()
    }

    /// Registers the task that calls `offer`, so that it can be cancelled.
    func started(_ pump: Task<Void, Never>) {
        let over = state.withLock { state in
            state.pump = pump
            return state.end != nil
        }
        if over { pump.cancel() }
    }

    /// Applies `change`, and resumes the tasks that it woke after unlocking. Resuming a task waits for its
    /// cancellation handler, which takes the lock.
    private func update<Value: Sendable>(_ change: (inout State) -> Value) -> Value {
        let (value, woken) = state.withLock { (change(&$0), exchange(&$0.woken, with: [])) }
        for continuation in woken { continuation.resume() }
        return value
    }

    // MARK: the connection's side

    /// Appends bytes and waits while the buffer is full. Returns false if the caller should stop reading.
    func offer(_ bytes: ByteBuffer) async -> Bool {
        var bytes = bytes
        let waiting: Bool? = update { state in
            guard state.end == nil else { return nil }
            state.received += Int64(bytes.readableBytes)
            state.progress += bytes.readableBytes
            guard state.received <= limits.total else {
                finish(&state, .failure(.tooLong(upstream: upstream, limit: limits.total)))
                return nil
            }
            state.waiting += bytes.readableBytes
            if let last = state.parts.indices.last,
                state.parts[last].readableBytes + bytes.readableBytes <= limits.joined
            {
                state.parts[last].writeBuffer(&bytes)
            } else {
                state.parts.append(bytes)
            }
            wakeConsumer(&state)
            return state.waiting >= limits.window
        }
        guard let waiting else { return false }
        guard waiting else { return true }
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let full = state.withLock { state in
                    guard state.end == nil, state.waiting >= limits.window, !Task.isCancelled
                    else {
                        return false
                    }
                    state.producer = continuation
                    return true
                }
                if !full { continuation.resume() }
            }
        } onCancel: {
            update { wakeProducer(&$0) }
        }
        return state.withLock { $0.end == nil }
    }

    /// Records that reading from the connection is paused until `proceed` is called.
    func hold() { state.withLock { $0.heldSince = .now } }

    func proceed() {
        let now = ContinuousClock.now
        state.withLock { state in
            state.held += state.heldSince.map { now - $0 } ?? .zero
            state.heldSince = nil
            if state.deadline != nil { state.deadline = now + limits.stall - state.waited }
        }
    }

    /// Records that the body has ended or the connection has failed.
    func finish(_ result: Result<Void, UpstreamFailure>) {
        update { finish(&$0, result) }
    }

    private func finish(_ state: inout State, _ result: Result<Void, UpstreamFailure>) {
        guard state.end == nil else { return }
        if case .success = result, let expected, state.received < expected {
            state.end = .failure(.cutShort(upstream: upstream, received: state.received, expected: expected))
        } else {
            state.end = result
        }
        state.timer?.cancel()
        state.timer = nil
        wakeConsumer(&state)
        wakeProducer(&state)
    }

    private func wakeConsumer(_ state: inout State) {
        state.deadline = nil
        if let consumer = state.consumer.take() { state.woken.append(consumer) }
    }

    private func wakeProducer(_ state: inout State) {
        if let producer = state.producer.take() { state.woken.append(producer) }
    }

    // MARK: the consumer's side

    func next() async throws(UpstreamFailure) -> ByteBuffer? {
        while true {
            if let step = update({ dequeue(&$0) }) {
                return try step.get()
            }
            if Task.isCancelled {
                cancel()
                throw .cancelled
            }
            await waitForMore()
        }
    }

    private func dequeue(_ state: inout State) -> Result<ByteBuffer?, UpstreamFailure>? {
        if let bytes = state.parts.popFirst() {
            state.waiting -= bytes.readableBytes
            if state.progress >= limits.minimumProgress { (state.waited, state.progress) = (.zero, 0) }
            if state.waiting < limits.window { wakeProducer(&state) }
            return .success(bytes)
        }
        switch state.end {
        case .success: return .success(nil)
        case .failure(let error): return .failure(error)
        case nil: return nil
        }
    }

    private func waitForMore() async {
        let start = ContinuousClock.now
        let heldBefore = held(at: start)
        await withTaskCancellationHandler {
            await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
                let waits = state.withLock { state in
                    guard state.parts.isEmpty, state.end == nil, !Task.isCancelled else { return false }
                    let left = limits.stall - state.waited
                    state.consumer = continuation
                    state.deadline = start + left
                    if state.timer == nil { state.timer = timer(in: left) }
                    return true
                }
                if !waits { continuation.resume() }
            }
        } onCancel: {
            update { wakeConsumer(&$0) }
        }
        let now = ContinuousClock.now
        let spent = now - start - (held(at: now) - heldBefore)
        state.withLock { $0.waited += spent }
    }

    private func held(at now: ContinuousClock.Instant) -> Duration {
        state.withLock { state in state.held + (state.heldSince.map { now - $0 } ?? .zero) }
    }

    private func timer(in left: Duration) -> Scheduled<Void> {
        eventLoop.scheduleTask(in: TimeAmount(left)) { [weak self] in self?.endStalled() }
    }

    /// Fails the body if the consumer has waited too long; otherwise reschedules the timer.
    private func endStalled() {
        let pump = update { state -> Task<Void, Never>? in
            state.timer = nil
            guard state.end == nil, let deadline = state.deadline else { return nil }
            let left = state.heldSince == nil ? deadline - .now : limits.stall
            if left > .zero {
                state.timer = timer(in: left)
                return nil
            }
            finish(&state, .failure(.timeout(upstream: upstream, phase: .receiving, after: limits.stall)))
            return state.pump
        }
        pump?.cancel()
    }

    func cancel() {
        let pump = update { state in
            finish(&state, .failure(.cancelled))
            return state.pump
        }
        pump?.cancel()
    }
}
