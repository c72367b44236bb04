import Gossip
import PeerExchange
import Support
import Testing

@Suite("Link request scheduling") struct LinkWindowsTests {
    private final class Body {}

    @Test(.timeLimit(.minutes(1)))
    func fullyReceivedPieceIsNotBlockedByLaterWaiters() async throws {
        let (links, body) = (LinkWindows(clock: ContinuousClock()), Body())
        let peer = try #require(NodeID(bytes: [UInt8](repeating: 1, count: 32)))
        let first = links.begin(of: ObjectIdentifier(body), at: peer)
        let second = links.begin(of: ObjectIdentifier(body), at: peer)
        links.end(await links.waitForWindow(for: 1, of: first, at: peer), at: peer, isAnswered: true)
        let behind = Task { await links.waitForWindow(for: 1, of: second, at: peer) }
        // It waits by then.
        for _ in 0..<1000 { await Task.yield() }
        links.end(await links.waitForWindow(for: 1, of: first, at: peer), at: peer, isAnswered: true)
        links.asked(first, at: peer)
        links.end(await behind.value, at: peer, isAnswered: true)
    }
}
