import ChunkStore
import Foundation
import Support
import Synchronization
import Testing

@testable import StoreTestSupport

@Suite("The catalog")
struct CatalogTests {
    @Test func copiesChangeWithoutScanningAllChunks() async throws {
        let (directory, files) = (TestDirectory(), CountingFileSystem())
        try await directory.open(files: NoSyncFileSystem()).close()
        try directory.change("index.sqlite") { index in
            try index.run(
                """
                WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100000)
                INSERT INTO chunks(id, record) SELECT randomblob(32), 0 FROM n
                """)
        }
        let store = try await directory.open(files: files)
        try await store.copyNames()
        try await store.put([1, 2, 3], references: [.sample("go/new", Digest(of: []))])
        let before = files.bytesRead
        try await store.copyNames(comparing: false)
        #expect(files.bytesRead - before < 1 << 20)
        await store.close()
    }

    @Test(arguments: [
        "DELETE FROM refs", "DELETE FROM refs WHERE name LIKE '%99'", "DELETE FROM whole",
        "UPDATE refs SET name = name || 'x' WHERE name LIKE '%99'",
        "INSERT INTO refs SELECT 'z' || name, digest, 0, 0, 0, '', NULL, NULL, 0, 0, NULL FROM refs",
        "UPDATE refs SET digest = zeroblob(33)", "UPDATE refs SET learned = 1",
        "UPDATE refs SET origin = 'x'",
        "UPDATE refs SET validator = ''", "UPDATE refs SET type = ''", "UPDATE refs SET h1 = ''",
        "UPDATE refs SET verified = 3 - verified", "UPDATE refs SET access = 1 - access",
    ])
    func comparisonRepairsDifference(change: String) async throws {
        let directory = TestDirectory()
        let store = try await directory.open(files: NoSyncFileSystem())
        try await store.put([1], references: (1000..<1600).map { try .sample("go/\($0)", Digest(of: [])) })
        try await store.put([1, 2], references: [.sample("go/whole", Digest(of: []))])
        await store.close()
        try directory.change("index.sqlite") { try $0.run("UPDATE blobs SET whole = 1 WHERE size = 2") }
        func compare() async throws -> [[[UInt8]?]] {
            let store = try await directory.open(files: NoSyncFileSystem())
            try await store.copyNames()
            await store.close()
            return try directory.change("catalog") { catalog in
                try catalog.all("SELECT *, (SELECT count(*) FROM whole) FROM refs ORDER BY name") { row in
                    (Int32(0)..<12).map { row.isNull($0) ? nil : row.blob($0) }
                }
            }
        }
        let expected = try await compare()
        #expect(expected.count == 601)
        #expect(expected.last?[11] == Array("1".utf8))
        try directory.change("catalog") { try $0.run(change) }
        #expect(try await compare() == expected)
    }

    private static let zip = TestZip.family(versions: 1, files: 20, changed: 1, seed: 31)[0]

    /// Has a store fold the zip.
    private func deduplicate(_ store: ChunkStore) async throws {
        let digest = try await store.publish(Self.zip)
        guard case .deduplicated = try await store.deduplicate(digest) else {
            throw CocoaError(.featureUnsupported)
        }
    }

    /// Whether the zip can be had from what a crash leaves of packs and catalog alone.
    private func isCached(after crash: SimulatedDisk.Crash, on disk: SimulatedDisk) async throws -> Bool {
        let rest = TestDirectory()
        try disk.remains(of: crash).materialise(at: rest.path)
        for name in ["index.sqlite", "index.sqlite-wal", "blobs"] { try rest.remove(name) }
        let store = try await rest.open(files: NoSyncFileSystem())
        let bytes = try await store.bytes(Digest(of: Self.zip))
        await store.close()
        return bytes == Self.zip
    }

    @Test func persistsChunkNumbersAfterDeduplication() async throws {
        let directory = TestDirectory()
        let files = RecordingFileSystem(root: directory.path)
        let store = try await directory.open(files: files) {
            $0.smallObjectLimit = 1024
            $0.maintenance.isEnabled = true
            $0.maintenance.scrubRate = 0
        }
        try await deduplicate(store)
        var disk = SimulatedDisk()
        for operation in files.journal { disk.apply(operation) }
        await store.close()
        #expect(try await isCached(after: .losingAll, on: disk))
    }

    @Test func pruningKeepsLiveChunkNumbers() async throws {
        let directory = TestDirectory()
        let files = RecordingFileSystem(root: directory.path)
        var store = try await directory.open(files: files) { $0.smallObjectLimit = 1024 }
        try await deduplicate(store)
        try await store.copyNames()
        await store.close()
        try directory.change("catalog", files: files) { catalog in
            try catalog.run(
                """
                WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000)
                INSERT INTO chunks SELECT 1000000 + i, randomblob(32) FROM n
                """)
        }
        store = try await directory.open(files: files)
        let start = files.count
        try await store.copyNames()
        let journal = files.journal
        await store.close()
        var disk = SimulatedDisk()
        for operation in journal[..<start] { disk.apply(operation) }
        for (point, operation) in journal[start...].enumerated() {
            disk.apply(operation)
            #expect(try await isCached(after: .losingNothing, on: disk), "after operation \(point)")
        }
        let left = try directory.change("catalog") { catalog in
            try catalog.first("SELECT count(*) FROM chunks") { $0.integer(0) }
        }
        let count = try #require(left)
        #expect(count < 100)
    }

    /// Names the object as release 48882de does, which knows no catalog and counts no commits.
    private func name(
        _ name: String, _ digest: Digest, inEarlierRelease index: SQLiteConnection, closes: Bool
    ) throws {
        try index.run("UPDATE state SET value = 0 WHERE key = 'clean'")
        let blob = try #require(try index.blob(digest))
        try index.setReference(.sample(name, digest), blob: blob.id, now: 1)
        if closes { try index.run("UPDATE state SET value = 1 WHERE key = 'clean'") }
    }

    private func openWithUpkeep(_ directory: TestDirectory) async throws -> ChunkStore {
        try await directory.open(files: NoSyncFileSystem()) {
            $0.maintenance.isEnabled = true
            $0.maintenance.scrubRate = 0
        }
    }

    @Test(arguments: [true, false])
    func includesNamesWrittenByOlderRelease(countsOpenings: Bool) async throws {
        let directory = TestDirectory()
        var store = try await openWithUpkeep(directory)
        let digest = try await store.put([1, 2, 3], references: [.sample("go/first", Digest(of: []))])
        await store.close()
        try directory.change("index.sqlite") { index in
            if !countsOpenings { try index.run("DROP TRIGGER store_opened") }
            try name("go/second", digest, inEarlierRelease: index, closes: true)
        }
        try await openWithUpkeep(directory).close()
        try directory.remove("index.sqlite")
        store = try await openWithUpkeep(directory)
        #expect(try await store.reference(ReferenceName("go/first")) != nil)
        #expect(try await store.reference(ReferenceName("go/second")) != nil)
        await store.close()
    }

    @Test func isStaleAfterOlderReleaseCrashes() async throws {
        let directory = TestDirectory()
        var store = try await openWithUpkeep(directory)
        let digest = try await store.put([1, 2, 3], references: [.sample("go/first", Digest(of: []))])
        await store.close()
        try directory.change("index.sqlite") { index in
            try name("go/second", digest, inEarlierRelease: index, closes: false)
        }
        // The index has lost its log, so that it is made anew from both.
        store = try await directory.open(files: NoSyncFileSystem())
        #expect(directory.files().contains("index.damaged"))
        #expect(try await store.reference(ReferenceName("go/first")) != nil)
        #expect(try await store.reference(ReferenceName("go/second")) != nil)
        await store.close()
    }

    @Test func fullDiskNeverMakesCatalogAppearNewer() async throws {
        let (directory, disk) = (TestDirectory(), CrowdedDisk())
        let store = try await directory.open(files: disk)
        let digest = try await store.publish(randomBytes(100_000, seed: 32), ["go/old"])
        disk.fillUp {
            let isDone = Semaphore()
            Task {
                // Such a commit reaches memory only.
                let isGone = try? await store.evict(digest)
                #expect(isGone == true)
                isDone.signal()
            }
            isDone.wait()
        }
        try await store.copyNames()
        let killed = try directory.copy()
        disk.reclaimSpace()
        await store.close()
        try await killed.open(files: NoSyncFileSystem()).close()
        #expect(!killed.files().contains("index.damaged"), "the index was made anew")
    }

    @Test func failedComparisonLeaksNoConnection() async throws {
        let (directory, disk) = (TestDirectory(), NearlyFullDisk())
        let store = try await directory.open(files: disk)
        for name in ["go/first", "go/second"] {
            try await store.put([1, 2, 3], references: [.sample(name, Digest(of: []))])
            if name == "go/first" { try await store.copyNames() }
        }
        let before = try directory.openings(of: "index.sqlite")
        disk.fill(true)
        await #expect(throws: StoreError.noSpace) { try await store.copyNames() }
        #expect(try directory.openings(of: "index.sqlite") == before)
        disk.fill(false)
        await store.close()
    }
}

/// A disk that has no more room for the index from the moment at which the catalog is opened.
private final class CrowdedDisk: LayeredFileSystem {
    private struct State {
        var isFull = false
        var atOpening: (@Sendable () -> Void)?
    }
    private let state = Mutex(State())

    /// - Parameter action: runs while whoever opens the catalog waits.
    func fillUp(_ action: @escaping @Sendable () -> Void) { state.withLock { $0.atOpening = action } }

    func reclaimSpace() { state.withLock { $0.isFull = false } }

    func open(_ path: String, _ access: FileAccess) throws(FileError) -> OpenFile {
        if path.hasSuffix("/catalog") {
            let action = state.withLock { state in
                if state.atOpening != nil { state.isFull = true }
                return state.atOpening.take()
            }
            action?()
        }
        return try base.open(path, access)
    }

    func write(_ bytes: UnsafeRawBufferPointer, to file: OpenFile, at offset: Int64) throws(FileError) {
        let path = try? FileManager.default.destinationOfSymbolicLink(
            atPath: "/proc/self/fd/\(file.descriptor)")
        if let path, path.hasSuffix("/index.sqlite-wal"), state.withLock({ $0.isFull }) {
            throw FileError("write", path, code: ENOSPC)
        }
        try base.write(bytes, to: file, at: offset)
    }

    func synchronize(_ file: OpenFile) throws(FileError) {}
    func synchronizeDirectory(_ path: String) throws(FileError) {}
}

extension TestDirectory {
    /// How often this process has a file open.
    func openings(of name: String) throws -> Int {
        let descriptors = try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd")
        return descriptors.filter { descriptor in
            let path = try? FileManager.default.destinationOfSymbolicLink(
                atPath: "/proc/self/fd/" + descriptor)
            return path == self.path + "/" + name
        }.count
    }

    /// Changes a database of the store while no store has it open.
    func change<Result>(
        _ name: String, files: any FileSystem = NoSyncFileSystem(),
        _ body: (SQLiteConnection) throws -> Result
    ) throws -> Result {
        try body(SQLiteConnection(path: path + "/" + name, writable: true, files: DatabaseFiles(files)))
    }
}
