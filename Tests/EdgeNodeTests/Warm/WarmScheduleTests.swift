import Bandwidth
import Foundation
import HTTPFront
import NIOCore
import NodeConfig
import Prefetch
import ServerTesting
import Support
import Synchronization
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeTestSupport
@testable import Warming

@Suite("Lists that are warmed on a schedule")
struct WarmScheduleTests {
    private static func times(_ starts: String..., until end: Int? = nil) throws -> WarmSchedule {
        WarmSchedule(try starts.map { try WarmSchedule.Start(parsing: $0) }, until: end)
    }

    /// Monday is 0.
    private static func time(_ day: Int, _ hour: Int, _ minute: Int = 0) -> WeekTime {
        WeekTime(day: day, minute: hour * 60 + minute)
    }

    @Test func computesPreviousStartNextStartAndDeadline() throws {
        let nights = try Self.times("22:00", until: 6 * 60)
        #expect(nights.minutesSinceStart(at: Self.time(2, 22)) == 0)
        #expect(nights.minutesSinceStart(at: Self.time(0, 21, 59)) == 24 * 60 - 1)
        #expect(nights.minutesToStart(at: Self.time(6, 22)) == 24 * 60)
        #expect(nights.minutesToEnd(at: Self.time(2, 22)) == 8 * 60)
        #expect(nights.minutesToEnd(at: Self.time(2, 6)) == 24 * 60)
        let some = try Self.times("Mon-Fri 01:00", "Sun 12:00")
        #expect(some.minutesSinceStart(at: Self.time(5, 1)) == 24 * 60)
        #expect(some.minutesToStart(at: Self.time(5, 1)) == 35 * 60)
        #expect(some.minutesToEnd(at: Self.time(5, 1)) == nil)
    }

    /// 22:00 on a Wednesday.
    private static let start = FakeTime.date

    /// What a clock shows that is put back by an hour five hours later.
    private static func clock(_ date: Date) -> WeekTime {
        let hours = date.timeIntervalSince(start) / 3600
        let minutes = Int(((hours < 5 ? hours : hours - 1) * 60).rounded(.down)) + (2 * 24 + 22) * 60
        return WeekTime(day: minutes / (24 * 60) % 7, minute: minutes % (24 * 60))
    }

    @Test(
        arguments: [
            // The list is new: hours before it was there were not missed.
            (nil, -1, false), (nil, 0, true),
            // It was warmed last evening, and the machine was off until now.
            (-2.0, -1, false), (-2.0, 0, true), (-26.0, -1, true), (-26.0, -13, true),
            // It was warmed at today's time.
            (0.0, 1, false), (0.0, 4.99, false), (0.0, 5, false), (0.0, 24, false),
            // The clock was ahead when it was warmed.
            (9000.0, 1, false),
        ] as [(Double?, Double, Bool)])
    func scheduledAndMissedRunsAreDueOnce(last: Double?, hours: Double, isDue: Bool) throws {
        let times = try Self.times("22:00")
        var record = WarmRecord(known: Self.start - 3 * 3600)
        record.began = last.map { Self.start + $0 * 3600 + ($0 == 0 ? 1 : 0) }
        let (first, nextDay) = (
            record.isDue(times, now: Self.start + hours * 3600, clock: Self.clock),
            record.isDue(times, now: Self.start + 25 * 3600, clock: Self.clock)
        )
        #expect(first == isDue && nextDay)
    }

    @Test func estimatesRemainingTimeFromRecentRate() {
        var pace = RateEstimator()
        let start = ContinuousClock.now
        for second in 0..<100 {
            // Fast at first, from the store; then a thin line.
            let bytes = second < 50 ? Int64(second) * 100_000_000 : 5_000_000_000 + Int64(second - 50) * 1000
            pace.note(bytes, at: start + .seconds(second))
            if second < 3 { #expect(pace.seconds(for: 1) == nil) }
        }
        #expect(pace.seconds(for: 60_000) == 60)
        var progress = WarmProgress()
        (progress.files, progress.totalFiles, progress.bytes) = (3, 8, 30 << 20)
        (progress.totalBytes, progress.secondsLeft) = (120 << 20, 754)
        #expect(progress.summary == "3 of 8 files, 30 MiB of 120 MiB (25 %), 13m left, 0 failed")
    }

    @Test func runsMissedListAfterRestartAndReportsFailures() async throws {
        var node = try NodeProcess()
        let asked = Mutex<[String]>([])
        let upstream = try await HTTPServer.start(
            .init(listen: [.init(host: "127.0.0.1", port: 0)]),
            responder: Proxy { target in asked.withLock { $0.append(target) } }, metrics: HTTPServerMetrics())
        node.environment["EDGENODE_GO_UPSTREAMS"] = "http://127.0.0.1:\(upstream.addresses.first?.port ?? 0)"
        let list = try node.folder.write("example.com/m@v1.0.0 # ours\nexample.com/gone@v1.0.0\n", to: "list")
        let file = try node.folder.write(
            """
            sumdb = []
            [[warm]]
            name = "nightly"
            what = ["\(list)"]
            at = "00:00"

            """, to: "c.toml")
        // The list was there on the day before yesterday, and nothing of it was fetched.
        let past = ISO8601DateFormatter().string(from: Date.now - 2 * 86_400)
        try FileManager.default.createDirectory(atPath: node.data, withIntermediateDirectories: true)
        try #"{"nightly": {"known": "\#(past)", "files": 0, "bytes": 0, "failed": 0}}"#.write(
            toFile: node.data + "/warm.json", atomically: true, encoding: .utf8)
        let (process, url) = try await node.start("--config", file)
        let log = try await process.waitForErrors(containing: "warmed nightly")
        #expect(log.contains("example.com/gone@v1.0.0"))
        #expect(asked.withLock { $0 }.contains("/example.com/m/@v/v1.0.0.mod"))
        let status = try await node.run("status", "--config", file).output
        #expect(status.contains("warming") && status.contains(" missing: "), "\(status)")
        let metrics = try await NodeProcess.get(url + "/metrics").body
        #expect(metrics.contains("edgenode_warming_failed_files{list=\"nightly\"}"))
        process.signal(SIGTERM)
        _ = try await process.wait()
        await upstream.shutdown(grace: .zero)
    }
}

/// Has the small files of one module.
private struct Proxy: Responder {
    let note: @Sendable (String) -> Void

    func respond(to request: Request) -> Answer {
        note(request.target)
        switch request.target {
        case "/example.com/m/@v/v1.0.0.info": return .now(.text(.ok, #"{"Version": "v1.0.0"}"#))
        case "/example.com/m/@v/v1.0.0.mod": return .now(.text(.ok, "module example.com/m"))
        default: return .now(.text(.notFound, "not found"))
        }
    }
}
