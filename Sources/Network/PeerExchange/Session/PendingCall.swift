internal import NIOCore
internal import Synchronization

/// A call that is waiting for its reply.
struct PendingCall {
    let ticket: CallHandle
    let promise: EventLoopPromise<PeerReply>
    let begun: NIODeadline
    let timeout: CallTimeout
    var timer: Scheduled<Void>?

    /// Returns the time left until the call times out if nothing arrives.
    /// - Parameter lastReply: when the peer last sent a large fragment of a reply to any call.
    func rest(at now: NIODeadline, lastReply: NIODeadline) -> Duration {
        let silence = timeout.silence - .nanoseconds((now - max(lastReply, begun)).nanoseconds)
        return min(silence, timeout.inAll - .nanoseconds((now - begun).nanoseconds))
    }
}

/// A handle for canceling a call.
final class CallHandle: Sendable {
    private let flag = Atomic(false)

    var isCancelled: Bool { flag.load(ordering: .relaxed) }

    func cancel() { flag.store(true, ordering: .relaxed) }
}
