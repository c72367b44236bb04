import ChunkStore
import Support
import Synchronization
import Testing

@testable import StoreTestSupport

@Suite("Sole copies")
struct SoleCopyTests {
    /// Every blob is an original, and all of them have a replica or none has.
    private final class Hosted: OriginalContent {
        let hasReplicas = Mutex(false)

        func isOriginal(_ digest: Digest) -> Bool { true }
        func releaseDeleted(bytes: Int64) -> Bool { false }
        func isSoleCopy(_ digest: Digest) -> Bool { !hasReplicas.withLock { $0 } }
    }

    @Test func aShortageDeduplicatesInTheRoundAfterAReplicaAppears() async throws {
        let directory = TestDirectory()
        let time = TestClock()
        let hosted = Hosted()
        let versions = TestZip.family(versions: 3, files: 40, changed: 1, seed: 7)
        let store = try await directory.open(files: NoSyncFileSystem(), clock: time.clock) {
            $0.smallObjectLimit = 1024
            $0.capacity = Int64(versions[0].count) * 10
            $0.lowWater = 0.1
        }
        store.protect(hosted)
        for version in versions { try await store.publish(version) }
        time.advance(.seconds(30 * 86_400))
        await store.keepUp()
        #expect(try await store.location(Digest(of: versions[0])) == .file)
        hosted.hasReplicas.withLock { $0 = true }
        time.advance(.seconds(60))
        await store.keepUp()
        #expect(try await store.location(Digest(of: versions[0])) == .recipe)
        await store.close()
    }

    @Test func deduplicatesOnlyWhileAReplicaExists() async throws {
        let (directory, time, hosted) = (TestDirectory(), TestClock(), Hosted())
        let store = try await directory.open(files: NoSyncFileSystem(), clock: time.clock) {
            $0.smallObjectLimit = 1024
            $0.deduplicateAfter = .seconds(1000)
        }
        store.protect(hosted)
        let versions = TestZip.family(versions: 2, files: 40, changed: 1, seed: 7)
        try await store.publish(versions[0])
        let digest = try await store.publish(versions[1])
        func location(after seconds: Int, hasReplicas: Bool) async throws -> BlobLocation? {
            hosted.hasReplicas.withLock { $0 = hasReplicas }
            time.advance(.seconds(seconds))
            await store.keepUp()
            return try await store.location(digest)
        }
        #expect(try await location(after: 2000, hasReplicas: false) == .file)
        #expect(try await location(after: 60, hasReplicas: true) == .recipe)
        #expect(try await location(after: 60, hasReplicas: false) == .recipe)
        #expect(try await location(after: 1000, hasReplicas: true) == .recipe)
        #expect(try await location(after: 1000, hasReplicas: false) == .recipe)
        #expect(try await location(after: 1000, hasReplicas: false) == .recipe)
        #expect(try await location(after: 1000, hasReplicas: false) == .file)
        #expect(try await store.bytes(digest) == versions[1])
        await store.close()
    }
}
