import ChunkStore
import Support
import Synchronization
import Testing

@testable import StoreTestSupport

@Suite("Temporary files and the low watermark")
struct TemporarySpaceTests {
    /// A disk of 1 MB that has nothing but the store's content and temporary files.
    private final class SmallDisk: LayeredFileSystem {
        let account = Mutex<SpaceAccount?>(nil)
        /// The number of queries after which another writer has taken 400 kB.
        let queriesUntilTaken = Mutex(Int.max)

        func freeSpace(at path: String) throws(FileError) -> Int64 {
            let remaining = queriesUntilTaken.withLock { count in
                count -= 1
                return count
            }
            let size: Int64 = remaining < 0 ? 600_000 : 1_000_000
            return size - (account.withLock { $0 }?.used ?? 0)
        }
        func synchronize(_ file: OpenFile) throws(FileError) {}
        func synchronizeDirectory(_ path: String) throws(FileError) {}
    }

    /// Returns a store with twenty blobs of 50 kB, oldest first, which fill its capacity or its disk.
    private func fullStore(_ directory: TestDirectory, hasCapacity: Bool, disk: SmallDisk = SmallDisk())
        async throws -> (ChunkStore, [Digest])
    {
        let files: any FileSystem = hasCapacity ? NoSyncFileSystem() : disk
        let store = try await directory.open(files: files) {
            $0.capacity = hasCapacity ? 1_000_000 : 0
            ($0.highWater, $0.lowWater, $0.reservedFree, $0.smallObjectLimit) = (0.9, 0.6, 0, 4096)
        }
        let space = store.space
        disk.account.withLock { $0 = space }
        var digests: [Digest] = []
        for seed in 0..<20 as Range<UInt64> {
            digests.append(try await store.publish(randomBytes(50_000, seed: seed), ["go/x@v\(seed).zip"]))
        }
        #expect(store.usedBytes == 1_000_000)
        return (store, digests)
    }

    @Test(arguments: [true, false])
    func evictionReachesTheLowWatermark(hasCapacity: Bool) async throws {
        let directory = TestDirectory()
        let (store, _) = try await fullStore(directory, hasCapacity: hasCapacity)
        try await store.publish(randomBytes(50_000, seed: 20))
        #expect(store.usedBytes == (hasCapacity ? 600_000 : 700_000))
        await store.close()
    }

    @Test(arguments: 1...10)
    func evictsAgainIfAnotherWriterTakesTheFreedSpace(queries: Int) async throws {
        let (directory, disk) = (TestDirectory(), SmallDisk())
        let (store, _) = try await fullStore(directory, hasCapacity: false, disk: disk)
        disk.queriesUntilTaken.withLock { $0 = queries }
        await #expect(throws: Never.self) { try await store.space.reserve(50_000) }
        await store.close()
    }

    @Test(arguments: [true, false])
    func aTemporaryFileEvictsContentButNotItsBase(hasCapacity: Bool) async throws {
        let directory = TestDirectory()
        let (store, digests) = try await fullStore(directory, hasCapacity: hasCapacity)
        let lease = store.lease(bases: [digests[0]])
        var file: TemporarySpace? = TemporarySpace(in: store)
        try await file?.grow(by: 900_000)
        #expect(try await store.absentBlobs(among: digests).count == 19)
        #expect(try await store.bytes(digests[0]) != nil)
        #expect(store.usedBytes == 950_000)
        file = nil
        #expect(store.usedBytes == 50_000)
        withExtendedLifetime(lease) {}
        await store.close()
    }

    @Test func aTemporaryFileLeavesRoomForRunningIngests() async throws {
        let directory = TestDirectory()
        let (store, _) = try await fullStore(directory, hasCapacity: false)
        let (ingest, file) = (try await store.beginIngest(size: 600_000), TemporarySpace(in: store))
        try await file.grow(by: 300_000)
        await #expect(throws: StoreError.noSpace) { try await file.grow(by: 200_000) }
        try await ingest.write(randomBytes(600_000, seed: 30), at: 0)
        await ingest.abandon()
        try await file.grow(by: 200_000)
        await store.close()
    }

    @Test func temporaryFilesExceedTheCapacityRatherThanFailOrBlockContent() async throws {
        let directory = TestDirectory()
        let (store, _) = try await fullStore(directory, hasCapacity: true)
        let file = TemporarySpace(in: store)
        try await file.grow(by: 3_000_000)
        let digest = try await store.publish(randomBytes(800_000, seed: 30))
        #expect(try await store.bytes(digest) != nil)
        withExtendedLifetime(file) {}
        await store.close()
    }

    @Test func aBaseGivesWayToALayerThatFitsTheCapacityInNoOtherWay() async throws {
        let directory = TestDirectory()
        let (store, digests) = try await fullStore(directory, hasCapacity: true)
        let lease = store.lease(bases: [digests[0]])
        try await store.publish(randomBytes(900_000, seed: 30))
        #expect(try await store.absentBlobs(among: [digests[0]]).isEmpty)
        try await store.publish(randomBytes(990_000, seed: 31))
        #expect(try await store.absentBlobs(among: [digests[0]]).count == 1)
        withExtendedLifetime(lease) {}
        await store.close()
    }
}
