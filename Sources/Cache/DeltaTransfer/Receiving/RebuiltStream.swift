import LayerDelta
import PullThrough
import Support
import Upstream

/// Hands the bytes of a layer from the task that rebuilds them to their reader, and pauses that task's requests while
/// the link is down.
final class RebuiltStream: Sendable {
    private struct State: Sendable {
        /// Rebuilt bytes that the reader has not taken yet.
        var ready: (offset: Int64, bytes: [UInt8])?
        /// The rebuilt bytes before this offset are not needed.
        var wanted: Int64 = 0
        var rebuilt: Int64 = 0
        /// The failure that ends the download.
        var failure: (any Error)?
        /// Set while the transfer waits for `resume`.
        var interruption: UpstreamFailure?
    }

    private let state = Watched(State())
    private let clock: any MonotonicClock

    init(clock: any MonotonicClock) { self.clock = clock }

    /// The number of bytes that have been rebuilt.
    var rebuilt: Int64 { state.value.rebuilt }
    /// The end of the bytes that the reader has.
    var wanted: Int64 { state.value.wanted }

    // MARK: for the reader

    func resume() { state.update { $0.interruption = nil } }

    /// Returns the next bytes from `offset`, or nil if none are ready in time.
    /// - Throws: `UpstreamFailure` if the transfer is interrupted until `resume`. Any other error is final.
    func bytes(from offset: Int64, within timeout: Duration) async throws -> [UInt8]? {
        state.update { state in
            state.wanted = offset
            if let (start, bytes) = state.ready, start + Int64(bytes.count) <= offset { state.ready = nil }
        }
        let now = try await state.wait(within: timeout, clock: clock) {
            $0.ready != nil || $0.failure != nil || $0.interruption != nil
        }
        if let (start, bytes) = now.ready {
            guard start <= offset else { throw WholeLayerReason.resumed }
            state.update { ($0.ready, $0.wanted) = (nil, start + Int64(bytes.count)) }
            return start == offset ? bytes : Array(bytes[Int(offset - start)...])
        }
        if let failure = now.failure {
            throw (failure as? UpstreamFailure).map { DeltaError.failed("\($0)") } ?? failure
        }
        if let interruption = now.interruption { throw interruption }
        return nil
    }

    // MARK: for the writer

    /// Passes on the bytes before `end`, once the reader has taken the previous ones.
    func yield(_ bytes: [UInt8], upTo end: Int64) async throws {
        try Task.checkCancellation()
        state.update { $0.rebuilt = end }
        try await state.wait { $0.ready == nil }
        state.update { if $0.wanted < end { $0.ready = (end - Int64(bytes.count), bytes) } }
    }

    func fail(_ error: any Error) { state.update { $0.failure = error } }

    /// Reports an interruption, and waits until the reader resumes.
    func interrupt(by failure: UpstreamFailure) async throws {
        state.update { $0.interruption = failure }
        try await state.wait { $0.interruption == nil }
    }
}
