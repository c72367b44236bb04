import Foundation
import HTTPFront
import NIOCore
import NodeEnvironment
import Synchronization

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeRuntime
@testable import NodeTestSupport

/// Something that answers the commands as a running node does, with what a test makes up. Its run file and socket are in the data
/// folder of a `NodeProcess`, whose commands find it there.
struct ScriptedNode {
    let node: NodeProcess
    let url: String
    private let server: HTTPServer

    /// - Parameter answer: for each request; its target is `/api/v1/admin/...` for most commands.
    init(_ answer: @escaping @Sendable (Request) -> Answer) async throws {
        node = try NodeProcess()
        try FileManager.default.createDirectory(
            atPath: node.data, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        var settings = HTTPServer.Configuration(listen: [.init(host: "127.0.0.1", port: 0)])
        settings.unixListener = try ControlSocket(in: DataDirectory(node.data)).listen(backlog: 16)
        server = try await HTTPServer.start(
            settings, responder: ScriptedResponder(answer: answer), metrics: HTTPServerMetrics())
        url = "http://127.0.0.1:\(server.addresses.first?.port ?? 0)"
        try RunFile(
            version: "test", process: getpid(), control: url, front: [url], token: RunFile.newToken()
        ).write(to: node.data + "/run.json")
    }

    func stop() async { await server.shutdown(grace: .zero) }
}

private struct ScriptedResponder: Responder {
    let answer: @Sendable (Request) -> Answer
    func respond(to request: Request) -> Answer { answer(request) }
}

/// A body that begins and never ends: it breaks off after its first bytes, or waits until its reader is gone.
final class UnfinishedBody: BodyProducer {
    private let first: String
    private let breaksOff: Bool
    private let isSent = Mutex(false)
    private let (end, ending) = AsyncStream<Void>.makeStream()

    init(_ first: String, breaksOff: Bool) { (self.first, self.breaksOff) = (first, breaksOff) }

    func next() async throws -> BodyPart? {
        let wasSent = isSent.withLock { isSent in
            defer { isSent = true }
            return isSent
        }
        guard wasSent else { return .bytes(ByteBuffer(string: first)) }
        guard !breaksOff else { throw CocoaError(.fileReadUnknown) }
        for await _ in end {}
        return nil
    }

    func cancelled() { ending.finish() }
}
