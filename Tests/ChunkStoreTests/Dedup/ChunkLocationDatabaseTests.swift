import ChunkStore
import Deflate
import Foundation
import Support
import Testing

@testable import StoreTestSupport

@Suite("Chunk location database")
struct ChunkLocationDatabaseTests {
    private let directory = TestDirectory()
    /// Builds of one image.
    private let layers = TestLayer.alike(2, files: 4, size: 70_000).map { TestLayer.gzip($0) }

    private func open() async throws -> ChunkStore {
        try await directory.open(files: NoSyncFileSystem()) { $0.smallObjectLimit = 1024 }
    }

    /// The layer that the store gives as the closest to the other build.
    private func previous(in store: ChunkStore) async throws -> Digest? {
        let digest = try await store.publish(layers[1])
        let recipe = try #require(try await store.portableRecipe(of: digest))
        #expect(try await store.evict(digest))
        return try await store.closestLayer(to: recipe)
    }

    @Test(arguments: [true, false])
    func findsSimilarLayersAfterDatabaseLoss(isDeleted: Bool) async throws {
        var store = try await open()
        let deduplicated = try await store.publish(layers[0])
        _ = try await store.deduplicate(deduplicated)
        await store.close()
        let path = directory.path + "/derived.sqlite"
        if isDeleted {
            try? FileManager.default.removeItem(atPath: path)
        } else {
            try Data(repeating: 7, count: 9000).write(to: URL(fileURLWithPath: path))
        }
        store = try await open()
        await store.keepUp()
        #expect(try await previous(in: store) == deduplicated)
        await store.close()
    }

    @Test func servesWithoutDatabaseAndRebuildsItLater() async throws {
        let path = directory.path + "/derived.sqlite"
        try FileManager.default.createDirectory(
            atPath: path + "/in/the/way", withIntermediateDirectories: true)
        let store = try await open()
        let digest = try await store.publish(layers[0])
        let recipe = try #require(try await store.portableRecipe(of: digest))
        #expect(recipe.compression != nil)
        #expect(try await previous(in: store) == nil)
        await #expect(throws: StoreError.self) { try await store.indexChunks(digest) }
        try FileManager.default.removeItem(atPath: path)
        #expect(try await store.indexChunks(digest) == .cut)
        #expect(try await previous(in: store) == digest)
        await store.close()
    }

    @Test func retriesFailedChunkIndexing() async throws {
        let path = directory.path + "/derived.sqlite"
        try FileManager.default.createDirectory(
            atPath: path + "/in/the/way", withIntermediateDirectories: true)
        let store = try await open()
        let digest = try await store.publish(layers[0])
        await store.keepUp()
        try FileManager.default.removeItem(atPath: path)
        await store.keepUp()
        #expect(try await previous(in: store) == digest)
        await store.close()
    }

    @Test func indexingFailureDoesNotBlockOtherBlobs() async throws {
        let blocked = randomBytes(3000, seed: 1)
        let store = try await directory.open(files: ForbiddenFile(Digest(of: blocked))) {
            $0.smallObjectLimit = 1024
        }
        try await store.publish(blocked)
        let digest = try await store.publish(layers[0])
        for _ in 0..<2 { await store.keepUp() }
        #expect(try await previous(in: store) == digest)
        await store.close()
    }

    @Test func findsLayerDeduplicatedJustBeforeACrash() async throws {
        var store = try await open()
        let deduplicated = try await store.publish(layers[0])
        try await store.indexChunks(deduplicated)
        // Nothing but the index says so.
        _ = try await store.deduplicate(deduplicated)
        await store.close()
        store = try await open()
        await store.keepUp()
        #expect(try await previous(in: store) == deduplicated)
        await store.close()
    }

    @Test func tracksSharedChunksAndSurvivesDeletion() async throws {
        let directory = TestDirectory()
        var store = try await directory.open { $0.smallObjectLimit = 1024 }
        let versions = TestZip.family(versions: 2, files: 30, changed: 2, seed: 11)
        let digests = [try await store.publish(versions[0]), try await store.publish(versions[1])]
        for digest in digests { #expect(try await store.indexChunks(digest) == .cut) }
        let plan = try Chunkers.plan(MemoryBlobSource(versions[0]))
        func sharing() async throws -> Int {
            var both = 0
            for cut in plan.cuts {
                let chunk = Array(versions[0][Int(cut.lowerBound)..<Int(cut.upperBound)])
                let locations = try await store.locations(of: ChunkID(of: chunk))
                if Set(locations.map(\.digest)) == Set(digests) { both += 1 }
                for location in locations {
                    let bytes = versions[digests.firstIndex(of: location.digest) ?? 0]
                    #expect(
                        Array(bytes[Int(location.offset)..<Int(location.offset + location.length)]) == chunk)
                }
            }
            return both
        }
        #expect(try await sharing() >= 28)
        await store.close()
        try FileManager.default.removeItem(atPath: directory.path + "/derived.sqlite")
        store = try await directory.open { $0.smallObjectLimit = 1024 }
        #expect(try await sharing() == 0)
        for digest in digests { #expect(try await store.indexChunks(digest) == .cut) }
        #expect(try await sharing() >= 28)
        await store.close()
    }

    @Test func forgetsEvictedBlobsUnlessStoredAgain() async throws {
        let directory = TestDirectory()
        let store = try await directory.open { $0.smallObjectLimit = 1024 }
        let versions = TestZip.family(versions: 2, files: 30, changed: 2, seed: 11)
        var digests: [Digest] = []
        for version in versions {
            digests.append(try await store.publish(version))
            try await store.indexChunks(digests[digests.count - 1])
        }
        for digest in digests { #expect(try await store.evict(digest)) }
        try await store.publish(versions[1])
        await store.keepUp()
        var left: Set<Digest> = []
        for (version, digest) in zip(versions, digests) {
            let plan = try Chunkers.plan(MemoryBlobSource(version))
            for cut in plan.cuts {
                let id = ChunkID(of: Array(version[Int(cut.lowerBound)..<Int(cut.upperBound)]))
                let locations = try await store.locations(of: id)
                #expect(!locations.isEmpty || digest == digests[0])
                left.formUnion(locations.map(\.digest))
            }
        }
        #expect(left == [digests[1]])
        await store.close()
    }

    @Test(.timeLimit(.minutes(2)))
    func lookupDoesNotWaitForLayerWrite() async throws {
        let disk = StuckDisk()
        let store = try await directory.open(files: disk) { $0.smallObjectLimit = 1024 }
        var digests: [Digest] = []
        for layer in layers { digests.append(try await store.publish(layer)) }
        try await store.indexChunks(digests[0])
        disk.hold("/derived.sqlite-wal")
        let other = digests[1]
        let indexingPool = Task { try await store.indexChunks(other) }
        try await disk.reached()
        #expect(try await store.portableRecipe(of: digests[0]) != nil)
        disk.release()
        #expect(try await indexingPool.value == .cut)
        #expect(try await store.portableRecipe(of: other) != nil)
        await store.close()
    }

    @Test func crashLeavesNoLayerWithoutItsFiles() async throws {
        let files = RecordingFileSystem(root: directory.path)
        var store = try await directory.open(files: files) { $0.smallObjectLimit = 1024 }
        let digest = try await store.publish(layers[0])
        try await store.indexChunks(digest)
        _ = try await store.deduplicate(digest)
        await store.close()
        try files.unlink(directory.path + "/derived.sqlite")
        store = try await directory.open(files: files) { $0.smallObjectLimit = 1024 }
        await store.keepUp()
        await store.close()

        var disk = SimulatedDisk()
        var (seen, listed): (Set<Digest>, Set<Int64>) = ([], [])
        for (point, operation) in files.journal.enumerated() {
            disk.apply(operation)
            let derived = SimulatedDisk.Remains(
                directories: [""],
                files: disk.remains(of: .losingNothing).files.filter { $0.path.hasPrefix("derived.sqlite") })
            guard seen.insert(derived.digest).inserted else { continue }
            let rest = TestDirectory()
            try derived.materialise(at: rest.path)
            try rest.change("derived.sqlite") { database in
                let tables = try database.first(
                    "SELECT count(*) FROM sqlite_schema WHERE name IN ('settled', 'files')"
                ) { $0.integer(0) }
                guard tables == 2 else { return }
                let missing = try database.first(
                    "SELECT count(*) FROM settled WHERE blob NOT IN (SELECT blob FROM files)"
                ) { $0.integer(0) }
                #expect(missing == 0, "after operation \(point)")
                listed.formUnion(try database.all("SELECT settlement FROM settled") { $0.integer(0) })
            }
        }
        // As it was settled, and folded.
        #expect(listed == [ChunkIndexingOutcome.cut.rawValue, ChunkIndexingOutcome.deduplicated.rawValue])
    }
}

/// A disk that does not let a blob's file be read, by a mistake of whoever set its rights.
private struct ForbiddenFile: LayeredFileSystem {
    let digest: Digest

    init(_ digest: Digest) { self.digest = digest }

    func open(_ path: String, _ access: FileAccess) throws(FileError) -> OpenFile {
        if path.contains("/blobs/"), path.hasSuffix(digest.hex) { throw FileError("open", path, code: 13) }
        return try base.open(path, access)
    }

    func synchronize(_ file: OpenFile) throws(FileError) {}
    func synchronizeDirectory(_ path: String) throws(FileError) {}
}
