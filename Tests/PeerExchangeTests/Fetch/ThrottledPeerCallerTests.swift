import Bandwidth
import FetchPlanning
import Gossip
import PeerExchange
import ServerTesting
import Support
import Synchronization
import Testing

/// A peer that has a body, and notes which ranges are asked for.
private final class Holder: PeerCaller {
    let body = (0..<200_000).map { UInt8(truncatingIfNeeded: $0 / 7) }
    let asked = Mutex<[Range<Int64>]>([])
    /// The byte whose range it does not give.
    let lacks: Int64?
    /// So many ranges are given before the line is cut.
    let endures: Mutex<Int>

    init(lacks: Int64? = nil, endures: Int = .max) {
        self.lacks = lacks
        self.endures = Mutex(endures)
    }

    func call(
        _ request: PeerRequest, of peer: NodeID, within timeout: CallTimeout
    ) async throws(PeerFailure) -> PeerReply {
        guard case .bytes(_, _, let range) = request else { return .unsupported }
        asked.withLock { $0.append(range) }
        if let lacks, range.contains(lacks) { return .notCached }
        let isCut = endures.withLock { left in
            left -= 1
            return left < 0
        }
        if isCut { throw .timedOut }
        return .ok(Array(body[Int(range.lowerBound)..<Int(range.upperBound)]))
    }
}

/// Replies once it may go on.
private struct Halting: PeerCaller {
    let holder: Holder
    let mayGoOn: OneShot<Void>
    let isAsked = OneShot<Void>()

    func call(
        _ request: PeerRequest, of peer: NodeID, within timeout: CallTimeout
    ) async throws(PeerFailure) -> PeerReply {
        isAsked.fulfil(())
        _ = try? await mayGoOn.value()
        return try await holder.call(request, of: peer, within: timeout)
    }
}

@Suite("Throttled peer calls") struct ThrottledPeerCallerTests {
    private let digest = Digest(.sha256, of: [1])

    private func piece(
        of holder: Holder, over bandwidth: BandwidthLimiter, isNeighbour: Bool
    ) async throws -> (PeerReply, Duration) {
        let peer = try NodeKey.generate().id
        let caller = ThrottledPeerCaller(holder, bandwidth: bandwidth) { _ in isNeighbour }
        let start = ContinuousClock.now
        let reply = try await caller.call(
            .bytes(ContentRequest(.blob(digest)), .digest(digest), 0..<Int64(holder.body.count)), of: peer,
            within: .piece(.seconds(3)))
        return (reply, .now - start)
    }

    @Test func throttlesCrossZoneTransferInParts() async throws {
        let (holder, bandwidth) = (Holder(), BandwidthLimiter(BandwidthSchedule(usual: 200_000)))
        let (reply, time) = try await piece(of: holder, over: bandwidth, isNeighbour: false)
        #expect(reply == .ok(holder.body))
        #expect(holder.asked.withLock { $0.count } >= 8)
        // The first eighth of a second's worth comes at once.
        #expect(time > .milliseconds(300))
        #expect(bandwidth.received.value(.otherZone) == holder.body.count)
        #expect(bandwidth.received.overWAN == holder.body.count)
    }

    @Test func resumesInterruptedPieceWithoutRefetching() async throws {
        let (holder, bandwidth) = (Holder(endures: 1), BandwidthLimiter())
        let (node, other) = (try NodeKey.generate().id, try NodeKey.generate().id)
        let caller = ThrottledPeerCaller(holder, bandwidth: bandwidth) { _ in false }
        let size = holder.body.count
        let piece = PeerRequest.bytes(ContentRequest(.blob(digest)), .digest(digest), 0..<Int64(size))
        await #expect(throws: PeerFailure.timedOut) {
            try await caller.call(piece, of: node, within: .piece(.seconds(3)))
        }
        let came = bandwidth.received.value(.otherZone)
        #expect(came > 0 && came < size)
        holder.endures.withLock { $0 = .max }
        #expect(try await caller.call(piece, of: node, within: .piece(.seconds(3))) == .ok(holder.body))
        #expect(bandwidth.received.value(.otherZone) == size)
        // Without a digest for the piece what another one gave is its own affair: nobody could tell whose bytes are wrong.
        #expect(try await caller.call(piece, of: other, within: .piece(.seconds(3))) == .ok(holder.body))
        #expect(bandwidth.received.value(.otherZone) == 2 * size)
    }

    @Test(arguments: [false, true]) func measuresReplyToCanceledRequest(isNeighbour: Bool) async throws {
        let (holder, mayGoOn, meter) = (Holder(), OneShot<Void>(), SourceMeter())
        let halting = Halting(holder: holder, mayGoOn: mayGoOn)
        let caller = ThrottledPeerCaller(halting, bandwidth: BandwidthLimiter(), meter: meter) { _ in
            isNeighbour
        }
        let (node, digest) = (try NodeKey.generate().id, digest)
        let request = Task {
            try await caller.part(
                0..<Int64(holder.body.count), of: ContentRequest(.blob(digest)), .digest(digest), from: node,
                within: .piece(.seconds(20)))
        }
        try await halting.isAsked.value()
        request.cancel()
        await #expect(throws: PeerFailure.self) { try await request.value }
        #expect(meter.measurement(of: .member(node)) == nil)
        mayGoOn.fulfil(())
        try await waitUntil { meter.measurement(of: .member(node)) != nil }
    }

    @Test func failsWholeRequestWhenOnePartIsRejected() async throws {
        let (reply, _) = try await piece(
            of: Holder(lacks: 150_000), over: BandwidthLimiter(BandwidthSchedule(usual: 4_000_000)),
            isNeighbour: false)
        #expect(reply == .notCached)
    }

    @Test func doesNotThrottleSameZonePeers() async throws {
        let (holder, bandwidth) = (Holder(), BandwidthLimiter(BandwidthSchedule(usual: 1000)))
        let (reply, _) = try await piece(of: holder, over: bandwidth, isNeighbour: true)
        #expect(reply == .ok(holder.body))
        #expect(holder.asked.withLock { $0.count } == 1)
        #expect(bandwidth.received.value(.neighbour) == holder.body.count)
        #expect(bandwidth.received.overWAN == 0)
    }
}
