import ChunkStore
import Deflate
import Support
import Testing

@testable import StoreTestSupport

@Suite("Finding the blobs that share chunks with another store's blob")
struct RelativesTests {
    @Test func aRelativeIsFoundWhenNewIndexedAndDeduplicated() async throws {
        let builds = TestLayer.builds(3, files: 40, changed: 2, seed: 1).map { TestLayer.gzip($0) }
        let (senderDirectory, directory, time) = (TestDirectory(), TestDirectory(), TestClock())
        let sender = try await senderDirectory.open(files: NoSyncFileSystem(), clock: time.clock) {
            $0.smallObjectLimit = 1024
        }
        let sample = await sender.chunkSample(of: try await sender.publish(builds[2]))
        await sender.close()
        #expect((8...32).contains(sample.count))

        let store = try await directory.open(files: NoSyncFileSystem(), clock: time.clock) {
            ($0.deduplicateAfter, $0.smallObjectLimit) = (.seconds(1000), 1024)
        }
        let related: Set = [try await store.publish(builds[0]), try await store.publish(builds[1])]
        let noise = try await store.publish(randomBytes(50_000, seed: 2))
        let found = try await store.newestUnindexedBlobs(ofAtLeast: 8192) + store.blobs(sharing: sample)
        #expect(related.isSubset(of: found))

        await store.keepUp()
        #expect(Set(try await store.blobs(sharing: sample)) == related)
        #expect(try await store.newestUnindexedBlobs(ofAtLeast: 8192) == [noise])

        time.advance(.seconds(2000))
        for _ in 0..<2 { await store.keepUp() }
        for digest in related { #expect(try await store.location(digest) == .recipe) }
        #expect(Set(try await store.blobs(sharing: sample)) == related)
        #expect(try await store.blobs(sharing: [1]).isEmpty)
        await store.close()
    }
}
