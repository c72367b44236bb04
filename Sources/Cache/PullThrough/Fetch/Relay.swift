import DequeModule
import NIOCore
import Synchronization

/// Streams a body that cannot be stored through a window in memory. The readers that were present at the
/// start share it, at the pace of the slowest (Sources/Node/resources.md).
///
/// Bytes before `base` are in the ingest's file. A reader that has not reached `base` counts as being at
/// `base`, and keeps the window from advancing.
package final class Relay: Sendable {
    struct Gone: Error, CustomStringConvertible {
        var description: String {
            "the content is streamed without caching, and the requested bytes have already passed; retry the request"
        }
    }

    private struct State {
        /// The offset of the first byte in `parts`.
        var start: Int64
        var parts: Deque<ByteBuffer> = []
        /// The end of the bytes received so far.
        var contiguousEnd: Int64
        var readers: [UInt64: Int64]
        var end: Result<Void, FetchFailure>?
        var waiting: [UInt64: CheckedContinuation<Void, Never>] = [:]
        var producer: CheckedContinuation<Void, Never>?
        /// The tasks that `update` resumes.
        var woken: [CheckedContinuation<Void, Never>] = []
    }

    /// The maximum number of bytes in memory. It may be exceeded by one part.
    package static let window: Int64 = 1 << 20

    let base: Int64
    private let state: Mutex<State>

    /// - Parameter readers: the offset of each reader.
    package init(base: Int64, readers: [UInt64: Int64]) {
        self.base = base
        state = Mutex(State(start: base, contiguousEnd: base, readers: readers))
    }

    /// Adds a late reader. Returns false if the bytes that it needs have left the window.
    func join(_ reader: UInt64, at offset: Int64) -> Bool {
        state.withLock { state in
            guard state.start == base || offset >= state.start else { return false }
            state.readers[reader] = offset
            return true
        }
    }

    /// Returns whether the body is verified, and the reader can still get its bytes from `offset`.
    func isVerified(from offset: Int64, for reader: UInt64) -> Bool {
        state.withLock { state in
            guard case .success = state.end else { return false }
            return state.readers[reader] != nil && offset >= state.start
        }
    }

    func leave(_ reader: UInt64) {
        update { state in
            state.readers[reader] = nil
            if let waiting = state.waiting.removeValue(forKey: reader) { state.woken.append(waiting) }
            trim(&state)
        }
    }

    /// Passes bytes to the readers and waits until the window has room.
    /// - Throws: `FetchFailure.cancelled` if no readers remain.
    package func push(_ bytes: ByteBuffer) async throws {
        var rest = bytes
        // A part is dropped only after the readers have read all of it. A part as large as the window would
        // fill it while the part's end is withheld.
        while let part = rest.readSlice(length: min(rest.readableBytes, Int(Self.window / 2))),
            part.readableBytes > 0
        { try await push(part: part) }
    }

    private func push(part: ByteBuffer) async throws {
        update { state in
            state.parts.append(part)
            state.contiguousEnd += Int64(part.readableBytes)
            wakeReaders(&state)
            trim(&state)
        }
        while true {
            let (mustWait, abandoned) = state.withLock { (isFull($0), $0.readers.isEmpty) }
            if abandoned { throw FetchFailure.cancelled }
            guard mustWait else { return }
            await withCheckedContinuation { continuation in
                let waits = state.withLock { state in
                    guard isFull(state), !state.readers.isEmpty else { return false }
                    state.producer = continuation
                    return true
                }
                if !waits { continuation.resume() }
            }
        }
    }

    /// Ends the body. On success the readers get all remaining bytes, and on failure they get the error.
    package func finish(_ result: Result<Void, FetchFailure>) {
        update { state in
            guard state.end == nil else { return }
            state.end = result
            wakeReaders(&state)
        }
    }

    /// Returns the next bytes from `offset`, limited by `holdback` until the body is verified. Returns nil at
    /// the end of the body.
    package func next(_ reader: UInt64, from offset: Int64, holdback: Holdback) async throws -> ByteBuffer? {
        while true {
            let (step, seen) = update { state in
                (poll(&state, for: reader, from: offset, holdback), state.contiguousEnd)
            }
            if let step { return try step.get() }
            try Task.checkCancellation()
            await waitForMore(reader, than: seen)
        }
    }

    /// Returns the reader's next result, or nil if it has to wait.
    private func poll(
        _ state: inout State, for reader: UInt64, from offset: Int64, _ holdback: Holdback
    ) -> Result<ByteBuffer?, any Error>? {
        guard state.readers[reader] != nil, offset >= state.start else { return .failure(Gone()) }
        state.readers[reader] = offset
        trim(&state)
        if case .failure(let failure) = state.end { return .failure(failure) }
        let limit =
            state.end == nil ? holdback.limit(contiguousEnd: state.contiguousEnd) : state.contiguousEnd
        if let bytes = Self.slice(state, from: offset, to: min(limit, state.contiguousEnd)) {
            return .success(bytes)
        }
        return state.end == nil ? nil : .success(nil)
    }

    /// - Parameter seen: the end of the received bytes when the reader found nothing to read. If more have
    ///   arrived since, the window may be full, and the producer may be waiting for this reader.
    private func waitForMore(_ reader: UInt64, than seen: Int64) async {
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let waits = state.withLock { state in
                    guard state.end == nil, state.contiguousEnd == seen, state.readers[reader] != nil,
                        !Task.isCancelled
                    else { return false }
                    state.waiting[reader] = continuation
                    return true
                }
                if !waits { continuation.resume() }
            }
        } onCancel: {
            state.withLock { $0.waiting.removeValue(forKey: reader) }?.resume()
        }
    }

    private static func slice(_ state: State, from offset: Int64, to limit: Int64) -> ByteBuffer? {
        guard offset < limit else { return nil }
        var start = state.start
        for part in state.parts {
            let end = start + Int64(part.readableBytes)
            if offset < end {
                let skip = Int(offset - start)
                let count = Int(min(end, limit) - offset)
                return part.getSlice(at: part.readerIndex + skip, length: count)
            }
            start = end
        }
        return nil
    }

    /// Drops the parts that all readers have consumed.
    private func trim(_ state: inout State) {
        let slowest = state.readers.values.min().map { max($0, base) } ?? state.contiguousEnd
        while let first = state.parts.first, state.start + Int64(first.readableBytes) <= slowest {
            state.start += Int64(first.readableBytes)
            state.parts.removeFirst()
        }
        if let producer = state.producer, !isFull(state) || state.readers.isEmpty {
            state.producer = nil
            state.woken.append(producer)
        }
    }

    private func isFull(_ state: State) -> Bool { state.contiguousEnd - state.start >= Self.window }

    private func wakeReaders(_ state: inout State) {
        state.woken += state.waiting.values
        state.waiting = [:]
    }

    /// Applies `change`, and resumes the tasks that it woke after unlocking. Resuming a task waits for its
    /// cancellation handler, which takes the lock.
    private func update<Value: Sendable>(_ change: (inout State) -> Value) -> Value {
        let (value, woken) = state.withLock { (change(&$0), exchange(&$0.woken, with: [])) }
        for continuation in woken { continuation.resume() }
        return value
    }
}
