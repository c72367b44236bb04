import HTTPFront
import NIOCore
import ServerTesting
import Testing

@Suite("Shutting down")
struct ShutdownTests {
    @Test func drainsActiveConnectionsAndRejectsNewOnes() async throws {
        let body = PushedBody()
        let responder = ScriptedResponder([
            "/s": .now(Response(status: .ok, body: .stream(length: 10, body)))
        ])
        let metrics = HTTPServerMetrics()
        var configuration = HTTPServer.Configuration(listen: [.init(host: "127.0.0.1", port: 0)])
        configuration.eventLoops = 2
        let server = try await HTTPServer.start(configuration, responder: responder, metrics: metrics)
        let port = server.addresses[0].port!
        let idle = try RawClient(port: port)
        try await idle.send("GET /i HTTP/1.1\r\nHost: a\r\n\r\n")
        #expect(try await idle.answer().body == "/i")
        let busy = try RawClient(port: port)
        try await busy.send("GET /s HTTP/1.1\r\nHost: a\r\n\r\n")
        await body.untilAsked(1)
        body.push("01234")
        async let stopping: Void = server.shutdown(grace: .seconds(60))
        #expect(try await idle.readToEnd().bytes.isEmpty)
        #expect(throws: RawClient.Failure.self) { try RawClient(port: port) }
        try await waitUntil { metrics.connections.value == 1 }
        body.push("56789")
        body.end()
        let (bytes, isReset) = try await busy.readToEnd()
        #expect(String(decoding: bytes, as: UTF8.self).hasSuffix("\r\n\r\n0123456789"))
        #expect(!isReset)
        await stopping
        #expect(metrics.connections.value == 0)
    }

    @Test(.timeLimit(.minutes(5))) func doesNotWaitForPendingTLSHandshakes() async throws {
        try await withCertificate { settings in
            var configuration = HTTPServer.Configuration(listen: [.init(host: "127.0.0.1", port: 0)])
            configuration.tls = settings
            // Neither a timeout nor the grace period ends the handshake within the test's time limit.
            configuration.timeouts.head = .seconds(3600)
            configuration.timeouts.idle = .seconds(3600)
            let metrics = HTTPServerMetrics()
            let server = try await HTTPServer.start(
                configuration, responder: ScriptedResponder([:]), metrics: metrics)
            let silent = try RawClient(port: server.addresses[0].port!)
            try await waitUntil { metrics.connections.value == 1 }
            await server.shutdown(grace: .seconds(3600))
            _ = try await silent.readToEnd()
        }
    }

    @Test func signalsTruncatedBodyToHTTP10Client() async throws {
        let body = PushedBody()
        let responder = ScriptedResponder([
            "/s": .now(Response(status: .ok, body: .stream(length: nil, body)))
        ])
        let server = try await HTTPServer.start(
            .init(listen: [.init(host: "127.0.0.1", port: 0)]), responder: responder,
            metrics: HTTPServerMetrics())
        let client = try RawClient(port: server.addresses[0].port!)
        try await client.send("GET /s HTTP/1.0\r\n\r\n")
        body.push("half")
        #expect(try await client.read(until: "half").count > 4)
        await server.shutdown(grace: .milliseconds(100))
        #expect(try await client.readToEnd().isReset)
    }

    @Test func abortsResponsesAfterGracePeriod() async throws {
        let body = PushedBody()
        let responder = ScriptedResponder([
            "/s": .now(Response(status: .ok, body: .stream(length: 10, body)))
        ])
        let server = try await HTTPServer.start(
            .init(listen: [.init(host: "127.0.0.1", port: 0)]), responder: responder,
            metrics: HTTPServerMetrics())
        let client = try RawClient(port: server.addresses[0].port!)
        try await client.send("GET /s HTTP/1.1\r\nHost: a\r\n\r\n")
        await body.untilAsked(1)
        await server.shutdown(grace: .milliseconds(100))
        #expect(body.cancellations == 1)
        _ = try await client.readToEnd()
    }
}
