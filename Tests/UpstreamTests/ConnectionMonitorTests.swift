import Bandwidth
import Logging
import NIOCore
import NIOPosix
import ServerTesting
import Testing
import Upstream

/// Behavior that depends on the connection that carries a request.
@Suite struct ConnectionMonitorTests {
    private func withClient(
        _ script: @escaping FaultUpstream.Script,
        configure: (inout HTTPUpstreamClient.Configuration) -> Void,
        _ body: (HTTPUpstreamClient, UpstreamURL, FaultUpstream) async throws -> Void
    ) async throws {
        try await FaultUpstream.serving(script) { upstream in
            let url = try UpstreamURL(parsing: "\(upstream.url)/x")
            var configuration = HTTPUpstreamClient.Configuration(
                redirects: RedirectPolicy(configured: [url.origin]))
            configuration.parents = [url.origin]
            configure(&configuration)
            let client = try HTTPUpstreamClient(
                configuration, group: MultiThreadedEventLoopGroup.singleton, logger: Logger(label: "test"))
            do { try await body(client, url, upstream) } catch { Issue.record(error) }
            try await client.shutdown()
        }
    }

    private func longPoll(_ url: UpstreamURL, silence: Duration = .seconds(60)) -> UpstreamRequest {
        var request = UpstreamRequest(url, limit: 100, authorization: .none)
        request.longPoll = silence
        return request
    }

    @Test func longPollSendsOnlyHostAndOutlastsStallTimeout() async throws {
        try await withClient { _ in
            [.send(.head(200, ["Content-Length: 3"])), .trickle([1, 2, 3], every: .milliseconds(200))]
        } configure: {
            $0.stallTimeout = .milliseconds(50)
        } _: { client, url, upstream in
            let bytes = try await client.get(longPoll(url)).body.whole()
            #expect(bytes == [1, 2, 3])
            #expect(upstream.asked.map { Array($0.headers.keys) } == [["host"]])
        }
    }

    @Test func silentLongPollTimesOut() async throws {
        try await withClient { _ in
            [.send(.head(200, ["Content-Length: 3"])), .hang]
        } configure: { _ in
        } _: { client, url, _ in
            let body = try await client.get(longPoll(url, silence: .milliseconds(50))).body
            let timeout = UpstreamFailure.timeout(
                upstream: url.origin.authority, phase: .receiving, after: .milliseconds(50))
            await #expect(throws: timeout) { try await body.whole() }
        }
    }

    @Test(arguments: [(true, 1), (false, 2)])
    func retriesAfterClosedConnectionUnlessLongPoll(isLongPoll: Bool, attempts: Int) async throws {
        try await withClient { _ in
            [.close]
        } configure: { _ in
        } _: { client, url, upstream in
            let request = isLongPoll ? longPoll(url) : UpstreamRequest(url, limit: 100)
            await #expect(throws: UpstreamFailure.self) { try await client.get(request) }
            #expect(upstream.count("/x") == attempts)
        }
    }

    @Test func countsIPBytesOfOpenConnection() async throws {
        let link = LinkBytes()
        try await withClient { _ in
            [.send(.answer(200, [UInt8](repeating: 7, count: 10000)))]
        } configure: {
            $0.link = link
        } _: { client, url, _ in
            _ = try await client.get(UpstreamRequest(url, limit: 10000)).body.whole()
            #expect((10100..<11000).contains(link.received.value(.parent)))
            #expect((150..<1000).contains(link.sent.value(.parent)))
        }
    }

    @Test func probeThatTimesOutFailsOnlyIfNothingArrives() async throws {
        let bytes = [UInt8](repeating: 7, count: 10000)
        try await withClient { asked in
            asked.path == "/x"
                ? [.send(.head(200, ["Content-Length: 10000"])), .trickle(bytes, every: .milliseconds(20))]
                : [.hang]
        } configure: {
            $0.firstByteTimeout = .milliseconds(200)
        } _: { client, url, upstream in
            let hanging = Upstream(base: try UpstreamURL(parsing: "\(upstream.url)/hang"))
            await #expect(throws: UpstreamFailure.self) { try await client.probe(hanging) }
            var request = UpstreamRequest(url, limit: 10000)
            request.timeout = .seconds(60)
            let body = try await client.get(request).body
            defer { body.cancel() }
            try await client.probe(hanging)
        }
    }
}
