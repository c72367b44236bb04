import Bandwidth
import Logging
import NIOPosix
import ServerTesting
import Support
import Testing

@testable import Upstream

@Suite("Download slots")
struct DownloadSlotsTests {
    @Test func queuesLargeDownloadsWithoutBlockingSmallRequests() async throws {
        let (gate, clock) = (FaultUpstream.Gate(), ManualClock())
        try await FaultUpstream.serving { asked in
            asked.path == "/first"
                ? [.send(.head(200, ["Content-Length: 1"])), .wait(gate), .send(Array("1".utf8))]
                : [.send(.answer(200, asked.path))]
        } _: { upstream in
            let url = try UpstreamURL(parsing: upstream.url)
            let configuration = HTTPUpstreamClient.Configuration(
                redirects: RedirectPolicy(configured: [url.origin]))
            let client = try HTTPUpstreamClient(
                configuration, group: MultiThreadedEventLoopGroup.singleton, logger: Logger(label: "test"))
            let pool = UpstreamPool(
                transport: client, localHop: nil, metrics: UpstreamMetricsFamily(), bodies: .only(1),
                clock: clock, logger: Logger(label: "test"))
            func get(_ name: String, limit: Int64 = 1 << 40) async throws -> String {
                let request = UpstreamRequest(url.appending(name), limit: limit)
                return String(
                    decoding: try await pool.whole(request, from: Upstream(base: url)).bytes, as: UTF8.self)
            }
            let first = Task { try await get("first") }
            try await waitUntil { upstream.asked.count == 1 }
            let (second, third) = (Task { try await get("second") }, Task { try await get("third") })
            // Both wait for a slot, not in the HTTP client, where the connect timeout would apply.
            try await waitUntil { clock.pendingSleeps.count { $0 == .seconds(60) } == 2 }
            clock.advance(by: .seconds(3600))
            #expect(try await get("small", limit: 1 << 20) == "/small")
            // The configuration of an image is a layer to whoever asks, but a manifest has said how long it is.
            let known = Flow(size: 1000)
            #expect(try await Flow.$current.withValue(known) { try await get("known") } == "/known")
            third.cancel()
            await #expect(throws: UpstreamFailure.cancelled) { try await third.value }
            // The long wait of the first request may have caused a probe.
            #expect(upstream.asked.map(\.path).filter { $0 != "/" } == ["/first", "/small", "/known"])
            gate.open()
            #expect(try await first.value == "1")
            #expect(try await second.value == "/second")
            try await client.shutdown()
        }
    }

    @Test func grantsBoundedExtraSlotsAfterLongWait() async throws {
        let (clock, admitted) = (ManualClock(), Tally())
        let turns = DownloadSlots(.only(1, most: 2, timeout: .seconds(60)), clock: clock)
        let origin = UpstreamOrigin(scheme: .http, host: "127.0.0.1", port: 1)
        /// Returns once the request is queued. The task's result keeps its turn.
        func enqueue() async throws -> Task<DownloadSlots.DownloadSlot, any Error> {
            let request = Task {
                let turn = try await turns.acquire(at: origin)
                admitted.add()
                return turn
            }
            try await clock.waitForSleeper(dueIn: .seconds(60))
            return request
        }
        var cached = [try await turns.acquire(at: origin)]
        let second = try await enqueue()
        clock.advance(by: .seconds(60))
        try await waitUntil { admitted.value == 1 }
        cached.append(try await second.value)

        let third = try await enqueue()
        clock.advance(by: .seconds(60))
        // Queuing the fourth request would admit the overdue third one if the bound allowed it.
        let fourth = try await enqueue()
        third.cancel()
        await #expect(throws: UpstreamFailure.cancelled) { _ = try await third.value }

        clock.advance(by: .seconds(60))
        cached.removeFirst()
        try await waitUntil { admitted.value == 2 }
        withExtendedLifetime((cached, fourth)) {}
    }
}

extension DownloadSlots.Limits {
    fileprivate static func only(
        _ usual: Int, most: Int = 1, timeout: Duration = .seconds(60)
    ) -> DownloadSlots.Limits {
        var limits = DownloadSlots.Limits()
        (limits.usual, limits.most, limits.timeout) = (usual, most, timeout)
        return limits
    }
}
