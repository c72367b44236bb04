import ServerTesting
import Support
import Synchronization
import Testing

@testable import ChunkStore
@testable import StoreTestSupport

@Suite("Deduplication and rehydration when space is short")
struct ShortageTests {
    private static let layers = TestLayer.builds(4, files: 40, changed: 1, seed: 3).map { TestLayer.gzip($0) }
    private static let size = Int64(layers[0].count)
    private static let month = Duration.seconds(30 * 86_400)

    /// A store with four builds of a layer, named `build/0` to `build/3`.
    private struct Builds {
        let directory = TestDirectory()
        let time = TestClock()
        let disk = StuckDisk()
        let store: ChunkStore
        var digests: [Digest] = []

        init() async throws {
            store = try await directory.open(files: disk, clock: time.clock) {
                ($0.smallObjectLimit, $0.lowWater) = (1024, 0.3)
            }
            for (number, layer) in ShortageTests.layers.enumerated() {
                digests.append(try await store.publish(layer, ["build/\(number)"]))
            }
        }

        /// Sets the high watermark to this many bytes.
        func limit(to bytes: Int64) throws {
            var configuration = store.configuration
            configuration.capacity = Int64(Double(bytes) / configuration.highWater)
            try store.applyLimits(of: configuration)
        }

        /// Runs maintenance, and returns the numbers of the deduplicated builds.
        func deduplicated() async throws -> [Int] {
            for _ in 0..<2 { await store.keepUp() }
            var numbers: [Int] = []
            for (number, digest) in digests.enumerated() where try await store.location(digest) == .recipe {
                numbers.append(number)
            }
            return numbers
        }
    }

    /// A slow commit records a blob's own pull a moment after its arrival.
    @Test(arguments: [(Int64(200), true), (60_000, false)])
    func makesRoomUnlessTheZoneHasPulledAgain(delay: Int64, hasRoom: Bool) async throws {
        let directory = TestDirectory()
        let time = TestClock()
        let store = try await directory.open(clock: time.clock) { $0.smallObjectLimit = 1024 }
        var uses: [Digest: ContentUse] = [:]
        for (number, layer) in Self.layers.enumerated() {
            let digest = try await store.publish(layer, ["build/\(number)"])
            let age = Int64(Self.layers.count - number) * 3_600_000
            uses[digest] = ContentUse(last: delay - age, count: 2)
            time.advance(.seconds(3600))
        }
        try await store.merge(uses: uses)
        var configuration = store.configuration
        configuration.capacity = Int64(Double(store.usedBytes + Self.size / 4) / configuration.highWater)
        try store.applyLimits(of: configuration)
        #expect(try await store.makeRoomSparingUsedContent(for: Self.size / 2) == hasRoom)
        await store.close()
    }

    @Test func deduplicatesOnlyUnusedContentAndOnlyWhenSpaceIsShort() async throws {
        let builds = try await Builds()
        let log = EventLog(builds.store)
        try await builds.store.pin("build/0")
        builds.time.advance(Self.month)
        #expect(try await builds.deduplicated() == [])
        for _ in 0..<2 { #expect(try await builds.store.bytes(builds.digests[3]) == Self.layers[3]) }
        try builds.limit(to: Self.size * 6)
        #expect(try await builds.deduplicated() == [1, 2])

        #expect(try await builds.store.bytes(builds.digests[1]) == Self.layers[1])
        #expect(try await builds.deduplicated() == [2])
        builds.time.advance(.seconds(2 * 86_400))
        #expect(try await builds.deduplicated() == [2])
        #expect(log.evicted.isEmpty)
        await builds.store.close()
    }

    @Test func pinnedContentIsNeverDeduplicatedByAgeAndBecomesWhole() async throws {
        let builds = try await Builds()
        var configuration = builds.store.configuration
        configuration.deduplicateAfter = .seconds(1000)
        try builds.store.applyLimits(of: configuration)
        try await builds.store.pin("build/0")
        builds.time.advance(Self.month)
        #expect(try await builds.deduplicated() == [1, 2, 3])
        try await builds.store.pin("build/2")
        #expect(try await builds.deduplicated() == [1, 3])
        await builds.store.close()
    }

    @Test(arguments: [(idle: 1, evicts: false), (idle: 15, evicts: false), (idle: 30, evicts: true)])
    func rehydrationDisplacesOnlyContentUnusedMuchLonger(idle: Int, evicts: Bool) async throws {
        let builds = try await Builds()
        let (store, day) = (builds.store, Duration.seconds(86_400))
        for digest in builds.digests { _ = try await store.deduplicate(digest) }
        let other = try await store.publish(randomBytes(Int(Self.size) * 2, seed: 1), ["other"])
        // The build has been unused for ten days, or for as long as the other blob.
        builds.time.advance(day * max(0, idle - 10))
        #expect(try await store.object(builds.digests[0]) != nil)
        await store.flushTouches()
        builds.time.advance(day * min(idle, 10))
        try builds.limit(to: store.usedBytes + Self.size / 2)

        let reader = try #require(try await store.peekObject(builds.digests[0]))
        let isRehydrated = try? await store.maintenance.rehydrations.rehydrate(
            builds.digests[0], displacing: .unusedMuchLonger)
        #expect(isRehydrated == (evicts ? true : nil))
        #expect(try await store.location(other) == (evicts ? nil : .file))
        #expect(try await reader.bytes() == Self.layers[0])
        await store.close()
    }

    @Test func pinnedContentYieldsItsSpaceToAReleaseForADay() async throws {
        let builds = try await Builds()
        try await builds.store.pin("build/*")
        try builds.limit(to: Self.size * 6)
        #expect(try await builds.store.deduplicatePinned(toFit: Self.size * 11 / 2) == false)
        #expect(try await builds.deduplicated() == [])
        #expect(try await builds.store.deduplicatePinned(toFit: Self.size * 3))
        #expect(try await builds.store.pinnedBytes() <= Self.size * 3)
        try builds.limit(to: Self.size * 20)
        builds.time.advance(.seconds(3600))
        #expect(try await builds.deduplicated().starts(with: [0, 1]))
        builds.time.advance(.seconds(86_400))
        #expect(try await builds.deduplicated() == [])
        await builds.store.close()
    }

    @Test func aBlobThatIsPinnedOrReadDuringItsBatchStaysWhole() async throws {
        let builds = try await Builds()
        let store = builds.store
        for digest in builds.digests { try await store.indexChunks(digest) }
        builds.time.advance(Self.month)
        try builds.limit(to: Self.size * 6)
        builds.disk.hold(builds.digests[0].hex)
        let batch = Task { try await store.maintenance.evictor.deduplicateUnused() }
        try await builds.disk.reached()
        try await store.pin("build/1")
        store.touch(builds.digests[2])
        builds.disk.release()
        try await batch.value
        for (digest, location) in zip(builds.digests, [BlobLocation.recipe, .file, .file, .recipe]) {
            #expect(try await store.location(digest) == location)
        }
        await store.close()
    }

    @Test func aVictimIsDeduplicatedWhileOtherBlobsAreIndexed() async throws {
        let builds = try await Builds()
        let store = builds.store
        for digest in builds.digests { try await store.indexChunks(digest) }
        _ = try await store.deduplicate(builds.digests[0])
        let evictor = store.maintenance.evictor
        let starts = Atomic(0)
        async let indexing: Void = evictor.selective.turns.runInterruptibly { pace -> Bool? in
            guard starts.add(1, ordering: .relaxed).newValue == 1 else { return true }
            try await evictor.selective.thread.run { while pace(0) {} }
            return nil
        }
        try await waitUntil { starts.load(ordering: .relaxed) == 1 }
        let victim = try #require(
            try await store.index.readers.read { try $0.blob(Digest(of: Self.layers[1])) })
        let candidate = EvictionCandidate(key: victim.id, size: victim.size, use: ContentUse(last: 0))
        #expect(try await evictor.deduplicateInstead(victim, candidate, isPaced: false))
        await store.close()
        try await indexing
        let count = starts.load(ordering: .relaxed)
        #expect(count > 1)
    }

    @Test func rehydrationLeavesTheSpaceOfAPendingRelease() async throws {
        let builds = try await Builds()
        let store = builds.store
        _ = try await store.deduplicate(builds.digests[0])
        try await store.pin("build/*")
        try builds.limit(to: Self.size * 7)
        store.expectPinned(bytes: Self.size * 5 / 2, for: "release")
        #expect(try await builds.deduplicated() == [0])
        store.expectPinned(bytes: Self.size / 2, for: "release")
        builds.time.advance(.seconds(600))
        #expect(try await builds.deduplicated() == [])
        await store.close()
    }

    @Test func scrubFindsACorruptChunkWithoutRecompressing() async throws {
        let builds = try await Builds()
        let store = builds.store
        _ = try await store.deduplicate(builds.digests[0])
        #expect(try await store.scrub().damaged.isEmpty)
        let pack = builds.directory.path + "/packs/" + builds.directory.files(below: "packs")[0]
        try flipBit(in: pack, at: 20_000)
        // The reader of the chunk may remove the blob before the scrub can report it.
        _ = try await store.scrub()
        #expect(try await store.location(builds.digests[0]) == nil)
        await store.close()
    }
}
