import ChunkStore
import Foundation
import Logging
import PeerExchange
import PullThrough
import ServerTesting
import Support
import Synchronization
import Testing

/// Other nodes give a large body over a thin line, and those who wanted it have left.
@Suite("Abandoned peer transfers") struct AbandonedTransferTests {
    private static let size: Int64 = 4 << 20

    private struct Peers: PeerClient {
        let body: Slow

        func whole(_ ask: ContentRequest, limit: Int, waits: Bool) async -> PeerFile? { nil }
        func choose(_ ask: ContentRequest, _ search: SourceSearch) async -> PeerChoice {
            .peers(body, lease: nil)
        }
        func sentBadData(_ peer: PeerName, what: String) async {}
    }

    /// Gives the beginning, and then nothing until it is given up.
    private final class Slow: PeerBody {
        let peer = PeerName("node")
        let isGivenUp = OneShot<Void>()
        var metadata: ContentMetadata {
            ContentMetadata(
                digest: nil, size: AbandonedTransferTests.size, access: .public, verified: .verified,
                origin: .upstream("source"), learned: Date(), checked: Date())
        }

        func run(into ingest: Ingest, reading: @escaping @Sendable () -> Int64) async throws {
            try await ingest.write([UInt8](repeating: 7, count: 200_000), at: 0)
            defer { isGivenUp.fulfil(()) }
            try await Task.sleep(for: .seconds(3600))
        }
    }

    /// The neighbour counts as a reader for a while after its last question.
    @Test func endsAbandonedTransferDespiteRecentPeerRequest() async throws {
        var policy = TransferPolicy()
        policy.finishLimit = 0
        let body = Slow()
        let digest = Digest(of: [1])
        let order = FetchRequest(
            name: try ReferenceName("test/body"), expected: digest, limit: .max,
            peers: PeerFetchRequest(ask: ContentRequest(.blob(digest)), admitsPrivate: false), sources: [],
            verifier: { DigestVerifier() })
        try await withDelivery(policy, peers: Peers(body: body)) { coordinator in
            do {
                guard case .streaming(let head, let subscription, _) = try await coordinator.open(order).get()
                else {
                    throw FetchFailure.notCached
                }
                let reader = DownloadReader(subscription, head: head, range: nil, includesPrivate: true)
                _ = try await reader.next()
                reader.pause()
            }
            try await body.isGivenUp.value(within: .seconds(30))
            try await waitUntil { coordinator.inFlight.isEmpty }
        }
    }
}
