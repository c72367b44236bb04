import CLinux
import Glibc
import NIOCore
import NIOPosix
import NIOSSL
import Synchronization

/// The threads that accept a server's connections. The kernel wakes one of them per connection.
final class Acceptors: Sendable {
    /// The maximum number of threads. One thread accepts about 15,000 connections per second.
    private static let most = 4

    private let threads: NIOThreadPool
    /// Becomes readable when the threads should exit.
    private let end: CInt

    private let listeners: [Acceptor.Listener]

    init(_ listeners: [Acceptor.Listener], to loops: EventLoops, timeout: Duration) {
        self.listeners = listeners
        let count = min(Self.most, loops.count)
        threads = NIOThreadPool(numberOfThreads: count)
        threads.start()
        let end = eventfd(0, CInt(EFD_CLOEXEC))
        self.end = end
        let room = loops.serverContext.limits.answerBytes / 3 / count
        for index in loops.count..<loops.count + count {
            threads.submit { _ in
                let answers = FirstRequestHandler(loops.serverContext, index: index, room: room)
                Acceptor(listeners, to: loops, answers, end: end, timeout: TimeAmount(timeout)).run()
            }
        }
    }

    /// Stops accepting and closes idle connections.
    func stop() async {
        // Refuses new connections at once, while the sockets stay open for the threads that watch them.
        for listener in listeners { _ = shutdown(listener.descriptor, CInt(SHUT_RD)) }
        var one: UInt64 = 1
        _ = write(end, &one, MemoryLayout<UInt64>.size)
        try? await threads.shutdownGracefully()
        close(end)
    }
}

/// Distributes connections among the server's event loops in round-robin order.
final class EventLoops: Sendable {
    /// The context shared by new connections.
    let serverContext: HTTPServerContext
    private let loops: [NIOLoopBound<LoopState>]
    private let next = Atomic(0)

    init(_ loops: [NIOLoopBound<LoopState>], _ serverContext: HTTPServerContext) {
        (self.loops, self.serverContext) = (loops, serverContext)
    }

    var count: Int { loops.count }

    /// Creates a channel for a connection handed over by an acceptor.
    func adopt(_ arrival: AcceptedConnection, _ serverContext: HTTPServerContext) {
        let turn = next.wrappingAdd(1, ordering: .relaxed).newValue
        let loop = loops[Int(UInt(bitPattern: turn) % UInt(loops.count))]
        // If the channel cannot be created, the socket is closed.
        _ = ClientBootstrap(group: loop.eventLoop)
            .channelOption(.allowRemoteHalfClosure, value: true)
            .channelOption(.recvAllocator, value: ReadSize.requests)
            .channelOption(.maxMessagesPerRead, value: ReadSize.readsInARow)
            .channelOption(.writeBufferWaterMark, value: .init(low: 256 << 10, high: 1 << 20))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let context =
                        arrival.tunnel?.certificate.context ?? arrival.reserved?.context ?? loop.value.tls
                    if let hello = arrival.hello {
                        try channel.pipeline.syncOperations.addHandler(ReceivedBytesHandler(hello))
                    }
                    let secure = (arrival.transport == .tls ? context : nil).map {
                        NIOSSLServerHandler(context: $0)
                    }
                    if let secure {
                        try channel.pipeline.syncOperations.addHandlers(
                            TLSBufferTrimmer.Outbound(), secure, TLSBufferTrimmer.Inbound())
                    }
                    try channel.pipeline.syncOperations.addHandler(
                        HTTPConnection(serverContext: serverContext, loop: loop.value, tls: secure, arrival))
                }
            }
            .withConnectedSocket(arrival.descriptor)
    }
}
