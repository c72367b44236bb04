import ChunkStore
import Support
import Testing

@testable import StoreTestSupport

@Suite("A blob's file is compared with its digest")
struct FileVerificationTests {
    private static let bytes = randomBytes(200_000, seed: 71)
    private static let digest = Digest(of: bytes)
    private static let name = "go/a@v1.0.0.zip"

    private let directory = TestDirectory()
    private let clock = TestClock()
    private let files = CountingFileSystem()

    private var path: String {
        "\(directory.path)/blobs/sha256/\(Self.digest.hex.prefix(2))/\(Self.digest.hex)"
    }

    /// A store that holds the blob and has it in memory.
    private func holding() async throws -> ChunkStore {
        let store = try await open()
        try await store.publish(Self.bytes, [Self.name])
        return store
    }

    private func open() async throws -> ChunkStore {
        try await directory.open(files: files, clock: clock.clock)
    }

    /// The damage is found before anybody gets a byte, and the blob can be stored anew.
    private func expectDropped(_ store: ChunkStore) async throws {
        let log = EventLog(store)
        #expect(store.hotObject(Self.digest) == nil)
        #expect(try await store.bytes(Self.digest) == nil)
        #expect(try await store.reference(ReferenceName(Self.name)) == nil)
        #expect(log.damaged == [Self.digest])
        try await store.publish(Self.bytes, [Self.name])
        #expect(try await store.bytes(Self.digest) == Self.bytes)
        #expect(store.hotObject(Self.digest) != nil)
        await store.close()
    }

    @Test func verifiesOnFirstReadAfterStartup() async throws {
        await (try await holding()).close()
        try rot(path, at: 77_777)
        try await expectDropped(try await open())
    }

    @Test func verifiesOpenFileAgainAfterAnHour() async throws {
        let store = try await holding()
        let reader = try await store.object(Self.digest)
        try rot(path, at: 77_777)
        clock.advance(.seconds(3600))
        try await expectDropped(store)
        withExtendedLifetime(reader) {}
    }

    enum Change: CaseIterable { case flippedBit, flippedBitWithOldDate, cutShort }

    @Test(arguments: Change.allCases)
    func verifiesAfterFileIsModified(change: Change) async throws {
        let store = try await holding()
        #expect(store.hotObject(Self.digest) != nil)
        switch change {
        case .flippedBit: try flipBit(in: path, at: 77_777)
        case .flippedBitWithOldDate: try rot(path, at: 77_777)
        case .cutShort: try cutFile(path, to: 100_000)
        }
        clock.advance(.seconds(1))
        try await expectDropped(store)
    }

    @Test(arguments: [true, false])
    func verifiesWhenMarkedSuspect(isOpen: Bool) async throws {
        let store = try await directory.open(files: files, clock: clock.clock) { $0.memory.openFiles = 1 }
        try await store.publish(Self.bytes, [Self.name])
        // Another file takes its place in memory.
        if !isOpen { try await store.publish(randomBytes(100_000, seed: 73)) }
        try rot(path, at: 77_777)
        store.markSuspect(Self.digest)
        try await expectDropped(store)
    }

    @Test func concurrentReadersShareHourlyVerification() async throws {
        await (try await holding()).close()
        let store = try await directory.open(files: files, clock: clock.clock) { $0.memory.openFiles = 1 }
        let size = Int64(Self.bytes.count)
        func comparisons(_ body: () async throws -> Void) async throws -> Int64 {
            let before = files.bytesRead
            try await body()
            return (files.bytesRead - before) / size
        }
        let together = try await comparisons {
            try await withThrowingTaskGroup(of: Bool.self) { group in
                for _ in 0..<20 { group.addTask { try await store.object(Self.digest) != nil } }
                for try await isCached in group { #expect(isCached) }
            }
        }
        #expect(together == 1)
        // Another file takes its place in memory.
        try await store.publish(randomBytes(100_000, seed: 72))
        #expect(store.hotObject(Self.digest) == nil)
        #expect(try await comparisons { _ = try await store.object(Self.digest) } == 0)
        clock.advance(.seconds(3600))
        #expect(try await comparisons { _ = try await store.object(Self.digest) } == 1)
        await store.close()
    }

    @Test(arguments: [false, true])
    func verifiesLargeFileWhileItIsRead(isDamaged: Bool) async throws {
        await (try await holding()).close()
        if isDamaged { try rot(path, at: 77_777) }
        let store = try await open()
        let object = try #require(try await store.object(Self.digest, comparedUpTo: 100_000))
        let comparison = try #require(object.comparison)
        #expect(await comparison.passes() == !isDamaged)
        #expect((store.hotObject(Self.digest) == nil) == isDamaged)
        #expect(try await store.object(Self.digest)?.comparison == nil)
        #expect(try await (store.bytes(Self.digest) == nil) == isDamaged)
        await store.close()
    }
}
