import NIOCore
import Support
import Upstream

/// Receives the rest of a plain layer in its own task, so that its reader can also watch the delta. Releasing the
/// stream ends the transfer.
final class PlainStream: Sendable {
    /// Passes the layer's bytes from an offset to `receive`.
    typealias Source =
        @Sendable (_ offset: Int64, _ receive: (ByteBuffer) async throws -> Void) async throws -> Void

    private struct State: Sendable {
        var parts: ArraySlice<ByteBuffer> = []
        /// The position of `parts` in the layer.
        var start: Int64
        var end: Int64
        var result: Result<Void, any Error>?
    }

    private static let bufferLimit = 2 << 20

    private let state: Watched<State>
    private let clock: any MonotonicClock
    private let task: Task<Void, Never>

    init(from offset: Int64, over link: SenderLink, _ source: @escaping Source) {
        let state = Watched(State(start: offset, end: offset))
        self.state = state
        clock = link.clock
        task = Task {
            let meter = SenderLink.Stream(link)
            do {
                try await source(offset) { bytes in
                    try Task.checkCancellation()
                    meter.record(bytes.readableBytes)
                    state.update { state in
                        state.parts.append(bytes)
                        state.end += Int64(bytes.readableBytes)
                    }
                    try await state.wait { $0.end - $0.start < Self.bufferLimit }
                }
                state.update { $0.result = .success(()) }
            } catch { state.update { $0.result = .failure(error) } }
        }
    }

    deinit { task.cancel() }

    /// The end of the bytes that have arrived.
    var end: Int64 { state.value.end }

    /// Returns the next bytes from `offset`, or nil if none have arrived in time.
    func bytes(from offset: Int64, within timeout: Duration?) async throws -> ByteBuffer? {
        let now = try await state.wait(within: timeout, clock: clock) {
            !$0.parts.isEmpty || $0.result != nil
        }
        if now.parts.isEmpty, let result = now.result {
            try result.get()
            throw WireError.truncated
        }
        return state.update { state in
            while var part = state.parts.popFirst() {
                let skipped = Int(offset - state.start)
                state.start += Int64(part.readableBytes)
                guard state.start > offset else { continue }
                part.moveReaderIndex(forwardBy: skipped)
                return part
            }
            return nil
        }
    }
}

extension UpstreamBody {
    /// Passes all bytes to `receive`, and closes the body.
    func drain(into receive: (ByteBuffer) async throws -> Void) async throws {
        defer { cancel() }
        try await withTaskCancellationHandler {
            while let bytes = try await next() { try await receive(bytes) }
        } onCancel: {
            cancel()
        }
    }
}
