import ChunkStore
import Support
import Testing

@testable import StoreTestSupport

@Suite("Cold blobs")
struct ColdBlobTests {
    @Test func deduplicatesColdBlobsAndRehydratesThemWhenRead() async throws {
        let directory = TestDirectory()
        let time = TestClock()
        let store = try await directory.open(clock: time.clock) {
            $0.smallObjectLimit = 1024
            $0.deduplicateAfter = .seconds(1000)
        }
        let versions = TestZip.family(versions: 2, files: 40, changed: 1, seed: 7)
        try await store.publish(versions[0])
        let bytes = versions[1]
        let digest = try await store.publish(bytes)
        await store.keepUp()
        #expect(try await store.location(digest) == .file)
        time.advance(.seconds(2000))
        await store.keepUp()
        #expect(try await store.location(digest) == .recipe)
        // Neither opening a blob nor the node's own read counts as use.
        #expect(try await store.object(digest) != nil)
        #expect(try await store.peekObject(digest)?.bytes() == bytes)
        await store.keepUp()
        #expect(try await store.location(digest) == .recipe)
        #expect(try await store.bytes(digest) == bytes)
        await store.keepUp()
        #expect(try await store.location(digest) == .file)
        #expect(try await store.bytes(digest) == bytes)
        await store.close()
    }

    @Test func deduplicatesOpenBlobAfterItCloses() async throws {
        let (directory, time) = (TestDirectory(), TestClock())
        let store = try await directory.open(files: NoSyncFileSystem(), clock: time.clock) {
            $0.smallObjectLimit = 1024
            $0.deduplicateAfter = .seconds(1000)
        }
        var digest = Digest(of: [])
        for bytes in TestZip.family(versions: 2, files: 40, changed: 1, seed: 7) {
            digest = try await store.publish(bytes)
        }
        do {
            let open = try #require(try await store.object(digest))
            time.advance(.seconds(2000))
            await store.keepUp()
            #expect(try await store.location(digest) == .file)
            withExtendedLifetime(open) {}
        }
        await store.keepUp()
        #expect(try await store.location(digest) == .recipe)
        await store.close()
    }

    @Test func skippedBlobsDoNotBlockDeduplication() async throws {
        let directory = TestDirectory()
        let time = TestClock()
        let store = try await directory.open(files: NoSyncFileSystem(), clock: time.clock) {
            $0.smallObjectLimit = 1024
            $0.deduplicateAfter = .seconds(1000)
        }
        // More than one round looks at.
        for seed: UInt64 in 0..<260 { try await store.publish(randomBytes(2000, seed: seed)) }
        var last = Digest(of: [])
        for bytes in TestZip.family(versions: 2, files: 40, changed: 1, seed: 12) {
            last = try await store.publish(bytes)
        }
        time.advance(.seconds(2000))
        for _ in 0..<2 { await store.keepUp() }
        #expect(try await store.location(last) == .recipe)
        await store.close()
    }

    @Test func reexaminesSkippedBlobOnceADay() async throws {
        let directory = TestDirectory()
        let (time, files) = (TestClock(), CountingFileSystem())
        let store = try await directory.open(files: files, clock: time.clock) {
            $0.deduplicateAfter = .seconds(1000)
        }
        let bytes = TestZip.module("m@v1", files: 100, size: 20_000...20_000, seed: 13).bytes
        let digest = try await store.publish(bytes)
        await store.keepUp()
        /// How often five rounds read the blob; what they read of the index is far less than half of it.
        func reads() async -> Int {
            let before = files.bytesRead
            for _ in 0..<5 { await store.keepUp() }
            return (Int(files.bytesRead - before) + bytes.count / 2) / bytes.count
        }
        time.advance(.seconds(2000))
        #expect(await reads() == 1)
        time.advance(.seconds(80_000))
        #expect(await reads() == 0)
        time.advance(.seconds(10_000))
        #expect(await reads() == 1)
        #expect(try await store.location(digest) == .file)
        await store.close()
    }

    @Test(arguments: [false, true])
    func dropsUnreadableBlobAndContinues(isFinal: Bool) async throws {
        let (directory, disk, time) = (TestDirectory(), WornDisk(), TestClock())
        let store = try await directory.open(files: disk, clock: time.clock) {
            $0.smallObjectLimit = 1024
            $0.deduplicateAfter = .seconds(1000)
        }
        var digests: [Digest] = []
        for bytes in TestZip.family(versions: 3, files: 40, changed: 1, seed: 14) {
            digests.append(try await store.publish(bytes))
        }
        let log = EventLog(store)
        if isFinal { await store.keepUp() }
        let bad = digests[0]
        disk.wear(directory.path + "/blobs/sha256/\(bad.hex.prefix(2))/\(bad.hex)", at: 20_000)
        time.advance(.seconds(2000))
        await store.keepUp()
        #expect(log.damaged == [bad])
        #expect(try await store.bytes(bad) == nil)
        for digest in digests.dropFirst() { #expect(try await store.location(digest) == .recipe) }
        await store.close()
    }
}
