import ChunkStore
import Support
import Testing

@testable import StoreTestSupport

@Suite("Eviction advisor")
struct EvictionAdvisorTests {
    private struct Advisor: EvictionAdvisor {
        let body: @Sendable (EvictionRound) async throws -> Int64

        func advise(_ round: EvictionRound) async throws -> Int64 { try await body(round) }
    }

    /// Returns a store of ten blobs, which is above its high watermark.
    private func filled(_ directory: TestDirectory) async throws -> (ChunkStore, [Digest]) {
        let store = try await directory.open {
            ($0.capacity, $0.highWater, $0.lowWater, $0.smallObjectLimit) = (1_000_000, 0.9, 0.6, 4096)
        }
        var digests: [Digest] = []
        for seed in 0..<10 {
            digests.append(
                try await store.publish(randomBytes(95_000, seed: UInt64(seed)), ["go/x@v\(seed).zip"]))
        }
        return (store, digests)
    }

    @Test func theAdvisorsVictimsGoFirstUnlessTheyArePinnedOrOpen() async throws {
        let directory = TestDirectory()
        let (store, digests) = try await filled(directory)
        let log = EventLog(store)
        try await store.pin("go/x@v6.zip")
        let open = try await store.object(digests[7])
        var spare = Set<Int64>()
        try await store.forEachEvictable { page in
            spare.formUnion(page.filter { digests[6...].contains($0.digest) }.map(\.key))
        }
        #expect(spare.count == 3)
        store.setEvictionAdvisor(
            Advisor { [spare] round in
                for blob in try await round.evictable(spare.sorted()) {
                    #expect(try await round.drop(blob))
                }
                return round.target
            })
        await store.trim()
        #expect(log.evicted == [8, 9, 0, 1].map { digests[$0] })
        withExtendedLifetime(open) {}
        #expect(try await StoreAudit(store: store, directory: directory.path).findings() == [])
        await store.close()
    }

    @Test func anAdvisorCanDelayEvictionButNotKeepAWriteFromItsSpace() async throws {
        let directory = TestDirectory()
        let (store, digests) = try await filled(directory)
        let log = EventLog(store)
        store.setEvictionAdvisor(Advisor { _ in .max })
        await store.trim()
        #expect(log.evicted.isEmpty)
        try await store.publish(randomBytes(95_000, seed: 10), ["go/x@v10.zip"])
        #expect(log.evicted == [digests[0]])

        store.setEvictionAdvisor(Advisor { _ in throw CancellationError() })
        await store.trim()
        #expect(store.usedBytes <= 600_000)
        await store.close()
    }
}
