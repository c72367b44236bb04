import Foundation
import ServerTesting
import StatusUI
import Testing

@Suite("Traffic history")
struct TrafficHistoryTests {
    private let file = NSTemporaryDirectory() + "history-\(UUID().uuidString)"
    /// The beginning of a step.
    private let start = FakeTime.seconds

    private func counted(_ served: UInt64, line: UInt64 = 0, stored: UInt64 = 0, room: UInt64 = 0)
        -> TrafficSample
    {
        var sample = TrafficSample()
        (sample.served, sample.line, sample.stored, sample.room) = (served, line, stored, room)
        return sample
    }

    @Test func counterDeltasSurviveRestart() {
        defer { try? FileManager.default.removeItem(atPath: file) }
        let first = TrafficHistory(path: file)
        first.add(counted(100, line: 40), now: start)
        first.add(counted(150, line: 40), now: start + 60)
        first.add(counted(300, line: 50), now: start + 700)
        first.save()
        let second = TrafficHistory(path: file)
        second.add(counted(5), now: start + 760)
        let spans = second.spans(3, of: 600, now: start + 760)
        #expect(spans.map(\.served) == [0, 150, 155])
        #expect(spans.map(\.line) == [0, 40, 10])
        #expect(second.spans(1, of: 1800, now: start + 760).first?.saved == 255)
    }

    @Test func dropsExpiredAndTornRecords() throws {
        defer { try? FileManager.default.removeItem(atPath: file) }
        let history = TrafficHistory(path: file)
        for day in 0..<31 { history.add(counted(UInt64(day + 1) * 10), now: start + Int64(day) * 86_400) }
        history.save()
        let end = start + 30 * 86_400
        #expect(history.spans(60, of: 43_200, now: end).reduce(0) { $0 + $1.served } == 300)
        var bytes = try Data(contentsOf: URL(fileURLWithPath: file))
        // The last record, in the middle of its numbers.
        let location = Int(end / TrafficHistory.step % TrafficHistory.steps) * 64
        bytes[location + 9] ^= 1
        try bytes.write(to: URL(fileURLWithPath: file))
        #expect(
            TrafficHistory(path: file).spans(60, of: 43_200, now: end).reduce(0) { $0 + $1.served } == 290)
    }

    @Test func predictsFullDiskAfterEnoughSamples() {
        let history = TrafficHistory(path: nil)
        history.add(counted(0, stored: 1000, room: 9000), now: start)
        history.add(counted(0, stored: 1100, room: 8900), now: start + 3600)
        #expect(history.secondsLeft(now: start + 3600) == nil)
        history.add(counted(0, stored: 2000, room: 8000), now: start + 86_400)
        #expect(history.secondsLeft(now: start + 86_400) == Int64(8 * 86_400))
        history.add(counted(0, stored: 900, room: 9100), now: start + 2 * 86_400)
        #expect(history.secondsLeft(now: start + 2 * 86_400) == nil)
    }

    @Test func keepsHistoryInMemoryIfFileIsUnwritable() {
        let history = TrafficHistory(path: "/proc/no/such/folder")
        history.add(counted(7), now: start)
        history.save()
        #expect(history.spans(1, of: 600, now: start).first?.served == 7)
    }
}
