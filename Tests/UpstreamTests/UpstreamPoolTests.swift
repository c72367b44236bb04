import Logging
import NIOCore
import ServerTesting
import Support
import Testing
import Upstream

/// What befalls one request, and what others see of it.
@Suite struct UpstreamPoolTests {
    /// Answers by path; `/` is what probes ask for.
    private struct Scripted: UpstreamTransport {
        let answer: @Sendable (_ path: String) async -> UpstreamFailure?

        func get(_ request: UpstreamRequest) async throws(UpstreamFailure) -> UpstreamResponse {
            if let failure = await answer(request.url.path) { throw failure }
            return UpstreamResponse(metadata: UpstreamMetadata(), body: Empty())
        }
    }

    private struct Empty: UpstreamBody {
        func next() async throws(UpstreamFailure) -> ByteBuffer? { nil }
        func cancel() {}
    }

    private let upstream: Upstream
    init() throws { upstream = Upstream(base: try UpstreamURL(parsing: "http://proxy.test")) }

    private func pool(
        initialBackoff: Duration = .seconds(3600),
        _ answer: @escaping @Sendable (_ path: String) async -> UpstreamFailure?
    ) -> UpstreamPool {
        var timeout = UpstreamRetryPolicy()
        timeout.initialBackoff = initialBackoff
        timeout.maximumBackoff = initialBackoff
        (timeout.pauses, timeout.outage) = ([.zero, .zero, .zero], .seconds(30))
        var logger = Logger(label: "test")
        logger.logLevel = .critical
        return UpstreamPool(
            transport: Scripted(answer: answer), retryPolicy: timeout,
            metrics: UpstreamMetricsFamily(), logger: logger)
    }

    private func ask(_ pool: UpstreamPool, _ path: String, waits: Bool = false) async -> UpstreamFailure? {
        var request = UpstreamRequest(upstream.base.appending(path), limit: 1000)
        request.restDeadline = waits ? pool.restDeadline : nil
        do throws(UpstreamFailure) { _ = try await pool.get(request, from: upstream) } catch { return error }
        return nil
    }

    private static func refused(_ status: Int, by location: String = "proxy.test") -> UpstreamFailure {
        .refused(UpstreamErrorResponse(upstream: location, status: status))
    }

    /// Each is what one module meets, again and again, while the upstream is well.
    @Test(
        arguments: [
            refused(500), refused(502), refused(503), refused(504),
            .timeout(upstream: "proxy.test", phase: .waiting, after: .seconds(300)),
            .unreachable(upstream: "proxy.test", reason: "connection closed without a response"),
            .unreachable(upstream: "storage.test", reason: "connection refused"),
            .timeout(upstream: "storage.test", phase: .connecting, after: .seconds(5)),
            .cutShort(upstream: "proxy.test", received: 5, expected: 9),
            .unusable(upstream: "proxy.test", reason: "not HTTP"),
        ] as [UpstreamFailure])
    func singleFailingPathIsNotAnOutage(failure: UpstreamFailure) async {
        let pool = pool { $0 == "/bad" ? failure : nil }
        for _ in 0..<8 {
            #expect(await ask(pool, "bad") == failure)
            #expect(await ask(pool, "good") == nil)
        }
        #expect(pool.health(of: upstream).state == .up)
    }

    @Test(
        arguments: [
            refused(502), refused(503), refused(504),
            .unreachable(upstream: "proxy.test", reason: "connection refused"),
            .timeout(upstream: "proxy.test", phase: .waiting, after: .seconds(10)),
        ] as [UpstreamFailure])
    func backsOffWhenProbeAlsoFails(failure: UpstreamFailure) async throws {
        let pool = pool { _ in failure }
        #expect(await ask(pool, "a") == failure)
        try await waitUntil { pool.health(of: upstream).state.isDown }
        #expect(pool.health(of: upstream).trouble == failure.description)
        guard case .backingOff = await ask(pool, "b") else {
            Issue.record("it is asked although it is away")
            return
        }
    }

    /// A failure just after a response starts no probe, and a probe on a dead connection takes seconds.
    @Test(arguments: [true, false])
    func refusedConnectionShowsBeforeAProbeFails(hasJustAnswered: Bool) async {
        let failure = UpstreamFailure.unreachable(upstream: "proxy.test", reason: "connection refused")
        let end = OneShot<Void>()
        defer { end.fulfil(()) }
        let pool = pool { path in
            if path == "/" { _ = try? await end.value() }
            return path == "/refused" ? failure : nil
        }
        if hasJustAnswered { #expect(await ask(pool, "good") == nil) }
        #expect(await ask(pool, "refused") == failure)
        #expect(pool.health(of: upstream).state == .suspect)
        #expect(pool.health(of: upstream).trouble == failure.description)
        #expect(await ask(pool, "good") == nil)
        #expect(pool.health(of: upstream).state == .up)
    }

    @Test func storageResponseDoesNotMarkUpstreamHealthy() async throws {
        let failure = UpstreamFailure.unreachable(upstream: "proxy.test", reason: "connection refused")
        let pool = pool { $0 == "/stored" ? nil : failure }
        var request = UpstreamRequest(try UpstreamURL(parsing: "http://storage.test/stored"), limit: 1000)
        request.redirectedFrom = upstream.base.origin
        _ = try await pool.get(request, from: upstream)
        #expect(await ask(pool, "a") == failure)
        try await waitUntil { pool.health(of: upstream).state.isDown }
    }

    @Test func requestDuringBackoffWaitsForRecovery() async throws {
        let probes = Tally()
        // The first probe begins the outage. The waiting request triggers the others: the second
        // fails, and the third succeeds after another backoff.
        let pool = pool(initialBackoff: .milliseconds(20)) { path in
            if path == "/" { probes.add() }
            if probes.value >= 3 { return nil }
            return .unreachable(upstream: "proxy.test", reason: "connection refused")
        }
        _ = await ask(pool, "a")
        try await waitUntil { pool.health(of: upstream).state.isDown }
        #expect(await ask(pool, "b", waits: true) == nil)
        #expect(probes.value == 3)
    }

    @Test func cancelledRequestStopsWaitingForProbe() async throws {
        let (probes, end) = (Tally(), OneShot<Void>())
        let pool = pool(initialBackoff: .milliseconds(1)) { path in
            if path == "/" {
                probes.add()
                if probes.value > 1 { _ = try? await end.value() }
            }
            return .unreachable(upstream: "proxy.test", reason: "connection refused")
        }
        _ = await ask(pool, "a")
        try await waitUntil { pool.health(of: upstream).state.isDown }
        let waiting = Task { await ask(pool, "b", waits: true) }
        try await waitUntil { probes.value > 1 }
        waiting.cancel()
        let failure = await waiting.value
        #expect(failure == UpstreamFailure.cancelled)
        end.fulfil(())
    }

    /// How often something is asked for that fails each time.
    @Test(
        arguments: [
            (refused(503), 4), (refused(502), 4), (refused(429), 4), (refused(500), 2), (refused(404), 1),
            (refused(403), 1), (.cutShort(upstream: "u", received: 0, expected: nil), 4),
            (.unusable(upstream: "u", reason: "no JSON"), 2),
            (.unreachable(upstream: "u", reason: "refused"), 2),
            (.timeout(upstream: "u", phase: .waiting, after: .seconds(300)), 1),
            (.tooLong(upstream: "u", limit: 1), 1),
        ] as [(UpstreamFailure, Int)])
    func retriesAfterTransientFailure(failure: UpstreamFailure, count: Int) async {
        let asked = Tally()
        let pool = pool { _ in nil }
        await #expect(throws: failure) {
            try await pool.withRetries { () throws(UpstreamFailure) in
                asked.add()
                throw failure
            }
        }
        #expect(asked.value == count)
    }

    @Test func honorsRetryAfterUpToLimit() {
        func pause(_ text: String) -> Duration? {
            let now = ContinuousClock.now
            var retries = Retries(UpstreamRetryPolicy(), now: now)
            return retries.pause(
                after: .refused(UpstreamErrorResponse(upstream: "u", status: 429, retryAfter: text)), now: now
            )
        }
        #expect(pause("20") == .seconds(20))
        #expect(pause("0") == .milliseconds(300))
        #expect(pause("soon") == .milliseconds(300))
        #expect(pause("3600") == nil)
    }

    @Test(
        arguments: [
            ("120", .seconds(120)), ("Sun, 06 Nov 1994 08:50:37 GMT", .seconds(60)),
            ("Sun, 06 Nov 1994 08:00:00 GMT", .zero), (nil, nil), ("", nil), ("soon", nil), ("-1", nil),
            ("1.5", nil),
        ] as [(String?, Duration?)])
    func retryAfterIsSecondsOrADate(text: String?, pause: Duration?) {
        let refusal = UpstreamErrorResponse(upstream: "u", status: 429, retryAfter: text)
        #expect(refusal.retryPause(now: HTTPDate(seconds: 784_111_777)) == pause)
    }
}
