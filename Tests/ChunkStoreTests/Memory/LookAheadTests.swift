import ChunkStore
import Support
import Testing

@testable import StoreTestSupport

@Suite struct LookAheadTests {
    @Test func batchLookupFillsTheCache() async throws {
        let directory = TestDirectory()
        let bytes = randomBytes(1000, seed: 41)
        var store = try await directory.open()
        let cached = try await store.put(bytes, references: [.sample("held", Digest(of: bytes))])
        await store.close()

        store = try await directory.open()
        let (name, absent, missing) = (
            try ReferenceName("held"), try ReferenceName("absent"), Digest(of: [1])
        )
        try await store.lookAhead([name, absent], cached)
        try await store.lookAhead([name, absent], missing)
        store.index.readers.close()
        #expect(try await store.reference(name)?.digest == cached)
        #expect(try await store.object(cached)?.bytes() == bytes)
        #expect(try await store.reference(absent) == nil)
        #expect(try await store.object(missing) == nil)
        await store.close()
    }

    @Test func lookAheadDoesNotCountAsARead() async throws {
        let directory = TestDirectory()
        let store = try await directory.open { $0.smallObjectLimit = 1024 }
        let bytes = TestZip.family(versions: 1, files: 40, changed: 1, seed: 45)[0]
        let digest = try await store.publish(bytes)
        _ = try await store.deduplicate(digest)
        try await store.lookAhead([], digest)
        #expect(try await store.peekObject(digest)?.bytes() == bytes)
        await store.keepUp()
        #expect(try await store.location(digest) == .recipe)
        await store.close()
    }

    /// What was missed before it was stored is found afterwards, also when it is in memory no more.
    @Test func storingInvalidatesACachedMiss() async throws {
        let directory = TestDirectory()
        let store = try await directory.open {
            $0.memory = ChunkStore.MemoryLimits(nameBytes: 0, references: 1, objectBytes: 0, openFiles: 1)
            $0.smallObjectLimit = 1000
        }
        let small = randomBytes(100, seed: 42)
        let large = randomBytes(5000, seed: 43)
        let wanted = [
            ("small", Digest(of: small)), ("large", Digest(of: large)), ("linked", Digest(of: small)),
        ]
        for (name, digest) in wanted {
            try await store.lookAhead([ReferenceName(name)], digest)
            #expect(try await store.reference(ReferenceName(name)) == nil)
            #expect(try await store.object(digest) == nil)
        }

        try await store.put(small, references: [.sample("small", wanted[0].1)])
        let ingest = try await store.beginIngest(size: 5000)
        try await ingest.write(large, at: 0)
        _ = try await ingest.seal()
        _ = try await ingest.publish([.sample("large", wanted[1].1)])
        try await store.setReference(.sample("linked", wanted[0].1))
        // Pushes the others out of memory.
        let other = try await store.beginIngest(size: 5000)
        try await other.write(randomBytes(5000, seed: 44), at: 0)
        let (last, _) = try await other.seal()
        _ = try await other.publish([.sample("other", last)])

        for (name, digest) in wanted {
            #expect(try await store.reference(ReferenceName(name))?.digest == digest, "\(name)")
            #expect(try await store.object(digest) != nil, "\(name)")
        }
        await store.close()
    }
}
