import Glibc
import NIOCore
import NIOPosix
import Synchronization

/// Limits a fetch whose connection does not pass through `GitRelay`, such as one over SSH. Git copies the pack to a
/// named pipe as it arrives, and blocks while the pipe is full, so the pace of reading the pipe is that of the fetch.
final class GitPackPipe: Sendable {
    private let path: String
    private let channel: any Channel

    /// Creates the pipe in `folder`. Blocks.
    /// - Parameter relay: The pack is not counted again if it has passed through this relay.
    init(in folder: String, throttle: GitThrottle, relay: GitRelay.Outcome?) throws {
        // The name makes a clone's cleanup remove a pipe that a crash has left.
        path = "\(folder)/objects/tmp_pipe_\(UInt64.random(in: 0...UInt64.max))"
        // Opening both ends does not wait for git, and gives no end of file between git's processes.
        let descriptor = mkfifo(path, 0o600) == 0 ? open(path, O_RDWR | O_CLOEXEC) : -1
        guard descriptor >= 0 else { throw IOError(errnoCode: errno, reason: "mkfifo") }
        channel = try NIOPipeBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .channelOption(.autoRead, value: false)
            .channelOption(.maxMessagesPerRead, value: 1)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(Reader(throttle: throttle, relay: relay))
                }
            }
            .takingOwnershipOfDescriptor(input: descriptor).wait()
    }

    deinit {
        unlink(path)
        channel.close(promise: nil)
    }

    var variables: [String: String] { ["GIT_TRACE_PACKFILE": path] }
}

/// Discards the pack at the pace of the throttle.
private final class Reader: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let throttle: GitThrottle
    private let relay: GitRelay.Outcome?

    init(throttle: GitThrottle, relay: GitRelay.Outcome?) { (self.throttle, self.relay) = (throttle, relay) }

    func channelActive(context: ChannelHandlerContext) { context.read() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let channel = context.channel
        guard relay?.hasConnected.load(ordering: .relaxed) != true else {
            return channel.eventLoop.execute { channel.read() }
        }
        throttle.admit(unwrapInboundIn(data).readableBytes, on: channel.eventLoop).whenComplete { _ in
            channel.read()
        }
    }
}
