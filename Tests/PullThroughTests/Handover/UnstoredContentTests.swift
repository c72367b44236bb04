import ChunkStore
import Gossip
import PeerExchange
import ServerTesting
import Support
import Testing

@testable import PullThrough

@Suite("Handing over content that the store cannot take") struct UnstoredContentTests {
    private final class Zone: UnstoredContent.Recipient {
        let taker = OneShot<PeerName?>()

        func accepts(_ name: ReferenceName, size: Int64) -> Bool { true }
        func take(_ references: [Reference]) async -> PeerName? { try? await taker.value() }
        func isSurplus(_ digest: Digest, size: Int64, name: ReferenceName) -> Bool { false }
    }

    private static let piece = [UInt8](repeating: 1, count: Int(PeerExchange.pieceLength))

    private let clock = ManualClock()
    private let zone = Zone()
    private let content: UnstoredContent
    private let reference: Reference

    init() throws {
        content = UnstoredContent(clock: clock)
        content.setRecipient(zone)
        reference = Reference(
            name: try ReferenceName("go/example.com/m@v1.0.0.zip"), digest: Digest(of: [1]), size: 1,
            learned: .distantPast, checked: .distantPast, origin: .upstream("upstream"))
    }

    /// Returns a body whose window of one piece is full.
    private func fullBody() async throws -> UnstoredBody {
        let body = try await UnstoredBody(
            capacity: PeerExchange.pieceLength, size: nil, after: nil, lease: nil, clock: clock)
        body.publish(as: [reference])
        #expect(await body.append(Self.piece) == .added)
        return body
    }

    @Test func aBodyThatIsNotHeldHasNoTaker() async {
        #expect(await content.taker(of: reference.name, within: .seconds(1)) == nil)
    }

    @Test(arguments: [PeerName("neighbor"), nil])
    func theEndOfTheHandoverEndsTheWaitForItsTaker(taker: PeerName?) async throws {
        content.handOver([1], as: [reference])
        async let found = content.taker(of: reference.name, within: .seconds(1))
        try await clock.waitForSleeper(dueIn: .seconds(1))
        zone.taker.fulfil(taker)
        #expect(await found == taker)
    }

    @Test func theWaitForTheTakerTimesOut() async throws {
        content.handOver([1], as: [reference])
        async let found = content.taker(of: reference.name, within: .seconds(1))
        try await clock.waitForSleeper(dueIn: .seconds(1))
        clock.advance(by: .seconds(1))
        #expect(await found == nil)
    }

    @Test func aDownloadStallsAtItsDeadline() async throws {
        let body = try await fullBody()
        async let outcome = body.append(Self.piece)
        try await clock.waitForSleeper(dueIn: HandoverTimeouts.stallTimeout)
        clock.advance(by: HandoverTimeouts.stallTimeout)
        #expect(await outcome == .stalled)
    }

    @Test func aRefusedHandoverEndsTheWaitAtOnce() async throws {
        let body = try await fullBody()
        async let outcome = body.append(Self.piece)
        try await clock.waitForSleepers(1)
        body.endHandover(taker: nil)
        #expect(await outcome == .abandoned)
    }

    @Test func aPauseOfThisProcessDoesNotEndTheHandover() async throws {
        let body = try await fullBody()
        let served = try #require(body.served(to: try NodeKey.generate().id, as: reference))
        served.noteSent(0..<1)
        async let outcome = body.append(Self.piece)
        try await clock.waitForSleeper(dueIn: HandoverTimeouts.readerTimeout)
        clock.advance(by: .seconds(60))
        try await clock.waitForSleeper(dueIn: HandoverTimeouts.readerTimeout)
        served.noteSent(1..<PeerExchange.pieceLength)
        #expect(await outcome == .added)
    }

    @Test func aReaderThatStopsIsLeftBehind() async throws {
        let body = try await fullBody()
        let stopped = try #require(body.served(to: try NodeKey.generate().id, as: reference))
        let reading = try #require(body.served(to: try NodeKey.generate().id, as: reference))
        stopped.noteSent(0..<1)
        reading.noteSent(0..<PeerExchange.pieceLength)
        async let outcome = body.append(Self.piece)
        try await clock.waitForSleeper(dueIn: HandoverTimeouts.readerTimeout)
        clock.advance(by: HandoverTimeouts.readerTimeout)
        #expect(await outcome == .added)
    }

    @Test func aNodeWhoseTimersAreAlwaysLateStillGivesUp() {
        var timeouts = HandoverTimeouts()
        for _ in 0..<4 {
            guard let timeout = timeouts.beginWait(received: 0) else { break }
            timeouts.endWait(after: timeout + .seconds(1), timeout: timeout)
        }
        #expect(timeouts.beginWait(received: 0) == nil)
    }

    @Test func aReaderCannotSlowTheDownloadIndefinitely() throws {
        let reader = try NodeKey.generate().id
        var timeouts = HandoverTimeouts()
        var waits = 0
        while waits < 100, let timeout = timeouts.beginWait(received: 8 << 20) {
            timeouts.noteRead(by: reader)
            timeouts.endWait(after: .milliseconds(500), timeout: timeout)
            waits += 1
        }
        #expect(waits == 5)
    }
}
