import Foundation
import Gossip
import Testing

@Suite("Divergent member lists")
struct MemberListTests {
    private struct Node {
        let id: NodeID
        var core: GossipCore
        var rng: GossipRandom

        /// - Returns: what it asks others over TCP.
        mutating func handle(_ input: GossipInput, at seconds: Double) -> [[UInt8]] {
            var effects: [GossipEffect] = []
            core.receive(
                input, now: MemberListTests.time(seconds), wall: TrustedClock.build, rng: &rng, into: &effects
            )
            return effects.compactMap { if case .exchange(_, _, _, let bytes) = $0 { bytes } else { nil } }
        }
    }

    private static func time(_ seconds: Double) -> GossipTime { GossipTime() + .seconds(seconds) }

    private let secret: ClusterSecret
    private let keys: [NodeKey]

    init() throws {
        secret = try ClusterSecret.generate()
        keys = try (0..<3).map { _ in try NodeKey.generate() }
    }

    private func node(_ number: Int, lists: [Int], seeds: [Int]) throws -> Node {
        let credentials = try ClusterCredentials(
            key: keys[number], secret: secret, members: lists.map { StaticMember(key: keys[$0].id) })
        var rng = GossipRandom(seed: [UInt8](repeating: UInt8(number), count: 32))
        let core = GossipCore(
            GossipConfiguration(
                endpoints: [CoreBench.endpoint(number)],
                seeds: seeds.map { .init(endpoint: CoreBench.endpoint($0)) }),
            credentials: credentials,
            trust: Trust(anchor: credentials.anchor, cluster: credentials.cluster), state: [],
            now: Self.time(0), wall: TrustedClock.build, rng: &rng)
        return Node(id: credentials.id, core: core, rng: rng)
    }

    @Test func throttlesSyncTriggeredByRejectedMember() throws {
        var new = try node(2, lists: [0, 2], seeds: [0])
        var one = try node(0, lists: [0, 1, 2], seeds: [1])
        var other = try node(1, lists: [0, 1], seeds: [])
        let hello = try #require(new.handle(.wake, at: 0).first)
        // It knows the new member by now, and tells its seed so.
        let meeting = try #require(
            one.handle(.exchangeRequest(hello, from: new.id, token: 1), at: 0).first)
        for (seconds, questions) in [(0.5, 1), (1, 0), (1.4, 0), (11, 1), (12, 0)] {
            // Whatever else is due.
            _ = other.handle(.wake, at: seconds)
            let asked = other.handle(.exchangeRequest(meeting, from: one.id, token: 2), at: seconds)
            #expect(asked.count == questions, "after \(seconds) s")
        }
    }
}
