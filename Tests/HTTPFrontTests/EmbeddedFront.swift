import Foundation
import NIOCore
import NIOEmbedded
import NIOPosix
import ServerTesting

@testable import HTTPFront

/// A connection on a channel without a socket, whose clock stands still until it is moved.
struct EmbeddedFront {
    let channel: EmbeddedChannel
    let metrics: HTTPServerMetrics
    private let front: HTTPServerContext
    private let state: LoopState
    private let disk = NIOThreadPool(numberOfThreads: 1)

    init(
        _ responder: any Responder, limits: HTTPServerLimits = HTTPServerLimits(),
        timeouts: HTTPServerTimeouts = HTTPServerTimeouts(), metrics: HTTPServerMetrics = HTTPServerMetrics(),
        accessLog: (@Sendable (AccessRecord) -> Void)? = nil, begun: AcceptedConnection.Begun? = nil,
        responseCache: Int? = nil
    ) throws {
        self.metrics = metrics
        front = HTTPServerContext(
            responder: responder, limits: limits, timeouts: timeouts, metrics: metrics, accessLog: accessLog,
            disk: disk)
        let loop = EmbeddedEventLoop()
        state = LoopState(
            eventLoop: loop, index: 0, resolution: .milliseconds(100), answerBytes: responseCache ?? 1 << 20,
            wallClock: { FakeTime.seconds + Int64(loop.now.uptimeNanoseconds / 1_000_000_000) })
        if responseCache != nil { state.replace(responder) }
        channel = try Self.connect(front, state, loop, begun)
    }

    /// A further connection of the same event loop.
    init(beside other: EmbeddedFront) throws {
        (metrics, front, state) = (other.metrics, other.front, other.state)
        channel = try Self.connect(front, state, other.channel.embeddedEventLoop)
    }

    private static func connect(
        _ front: HTTPServerContext, _ state: LoopState, _ loop: EmbeddedEventLoop,
        _ begun: AcceptedConnection.Begun? = nil
    ) throws -> EmbeddedChannel {
        let channel = EmbeddedChannel(loop: loop)
        try channel.setOption(.allowRemoteHalfClosure, value: true).wait()
        let connection =
            if let begun {
                HTTPConnection(
                    serverContext: front, loop: state, tls: nil,
                    AcceptedConnection(
                        descriptor: -1, address: nil, slot: front.counter.enter(nil), came: loop.now,
                        reader: RequestReader(limits: .init()), begun: begun))
            } else { HTTPConnection(serverContext: front, loop: state, tls: nil) }
        try channel.pipeline.syncOperations.addHandler(connection)
        channel.connect(to: try SocketAddress(ipAddress: "127.0.0.1", port: 1), promise: nil)
        return channel
    }

    /// Sends bytes and gives what came back.
    func exchange(_ text: String) throws -> String {
        // A connection that was closed before takes no more; the test looks at what came back.
        _ = try? channel.writeInbound(ByteBuffer(string: text))
        return try output()
    }

    /// What was written since the last look.
    func output() throws -> String {
        var text = ""
        while let data = try channel.readOutbound(as: IOData.self) {
            switch data {
            case .byteBuffer(let buffer): text += String(buffer: buffer)
            case .fileRegion: text += "<file>"
            }
        }
        return text
    }

    func advance(_ seconds: Int64) {
        channel.embeddedEventLoop.advanceTime(by: .seconds(seconds))
    }

    var isOpen: Bool { channel.isActive }
}
