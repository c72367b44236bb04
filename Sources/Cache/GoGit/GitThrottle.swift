import Bandwidth
import NIOCore
import Support
import Synchronization

/// The share of the bandwidth for the git commands of one request.
final class GitThrottle: Sendable {
    private let stream: ThrottledStream
    /// A stream allows only one waiter.
    private let turn = AsyncSemaphore(1)
    private let waitingSince = Mutex<ContinuousClock.Instant?>(nil)

    init(_ stream: ThrottledStream) { self.stream = stream }

    /// The current limit in bytes per second, or 0 if unlimited.
    var rate: Int64 { stream.rate }

    /// Whether other downloads have held git back for so long that its silence says nothing about the server.
    var isHoldingBack: Bool { waitingSince.withLock { $0.map { .now - $0 > .seconds(10) } ?? false } }

    /// Records that `count` bytes have arrived, and completes when more may be read.
    func admit(_ count: Int, on eventLoop: any EventLoop) -> EventLoopFuture<Void> {
        eventLoop.makeFutureWithTask { [self] in
            try await turn.withPermit {
                stream.recordReceived(count)
                waitingSince.withLock { $0 = .now }
                await stream.waitForBandwidth()
                waitingSince.withLock { $0 = nil }
            }
        }
    }
}
