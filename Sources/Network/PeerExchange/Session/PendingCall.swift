internal import Gossip
internal import NIOCore
internal import Synchronization

/// A call that is waiting for its reply.
struct PendingCall {
    let ticket: CallHandle
    let promise: EventLoopPromise<PeerReply>
    /// In the session's running time.
    let begun: GossipTime
    let timeout: CallTimeout
    /// The size of the requested content, or 0 if it is unknown.
    let expected: Int
}

/// A handle for canceling a call.
final class CallHandle: Sendable {
    private let flag = Atomic(false)

    var isCancelled: Bool { flag.load(ordering: .relaxed) }

    func cancel() { flag.store(true, ordering: .relaxed) }
}
