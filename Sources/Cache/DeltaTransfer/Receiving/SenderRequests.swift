import PullThrough
import Support
import Upstream

/// Repeats the requests of one download: after an interruption, and while the sender has no news.
struct SenderRequests: Sendable {
    let channel: any DeltaChannel
    /// Names the layer.
    let request: DeltaRequest
    let stream: RebuiltStream
    let demand: Watched<DownloadDemand>
    let clock: any MonotonicClock

    /// Waits until the next request is due, after a status without new bytes.
    /// - Throws: `WholeLayerReason` if the delta is not worth waiting for.
    func pause(after status: DeltaStatus, _ wait: inout SenderWait, _ poll: inout LongPoll) async throws {
        switch wait.next(after: status, demand: demand.value, now: clock.now) {
        case .giveUp(let reason): throw reason
        case .ask(let backoff):
            // Sites that were refused together must not return together.
            try await demand.wait(within: backoff * Double.random(in: 0.5...1), clock: clock) {
                $0 == .client
            }
            try await poll.waitForTurn()
        }
    }

    /// Repeats `body` after each interruption, once the reader has asked to resume.
    func retrying<Value>(_ body: (_ isRetry: Bool) async throws -> Value) async throws -> Value {
        var refusals = 0
        var isRetry = false
        while true {
            do { return try await body(isRetry) } catch let failure as UpstreamFailure {
                switch SenderFailure(failure) {
                case .unsupported: throw failure
                case .overloaded where demand.value != .client:
                    if await channel.servesLayer(request) { refusals += 1 }
                case .unable, .overloaded: refusals += 1
                case .unreachable: break
                }
                try Task.checkCancellation()
                // The sender is there, but keeps failing.
                guard refusals <= 2 else { throw failure }
                isRetry = true
                try await stream.interrupt(by: failure)
            }
        }
    }
}
