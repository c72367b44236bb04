import ChunkStore
import Support
import Testing

@testable import StoreTestSupport

@Suite("Eviction")
struct EvictorTests {
    private func open(
        _ directory: TestDirectory, capacity: Int64, faults: InjectedFaults = [], clock: StoreClock = .system
    ) async throws -> ChunkStore {
        try await directory.open(faults: faults, clock: clock) {
            $0.capacity = capacity
            $0.highWater = 0.9
            $0.lowWater = 0.6
            $0.smallObjectLimit = 4096
            $0.packSizeLimit = 64 << 10
        }
    }

    @Test func evictsToLowWatermarkAndKeepsUsedContent() async throws {
        let directory = TestDirectory()
        let store = try await open(directory, capacity: 1_000_000)
        let log = EventLog(store)
        try await store.pin("go/pinned@*")
        let pinned = try await store.publish(randomBytes(90_000, seed: 1), ["go/pinned@v1.zip"])
        let open = try await store.publish(randomBytes(90_000, seed: 2), ["go/open@v1.zip"])
        let cached = try await store.object(open)
        let read = try await store.publish(randomBytes(90_000, seed: 3), ["go/read@v1.zip"])
        for _ in 0..<3 { _ = try await store.bytes(read) }
        let small = try await store.put(
            Array("module m".utf8), references: [.sample("go/read@v1.mod", pinned)])
        for seed in 10..<40 {
            try await store.publish(randomBytes(90_000, seed: UInt64(seed)), ["go/x@v\(seed).zip"])
            #expect(store.usedBytes <= 1_000_000)
        }
        #expect(log.evicted.count > 20)
        for digest in [pinned, open, read, small] { #expect(try await store.bytes(digest) != nil) }
        #expect(try await cached?.bytes() == randomBytes(90_000, seed: 2))
        #expect(try await StoreAudit(store: store, directory: directory.path).findings() == [])
        await store.close()
    }

    @Test func flushedReadsStillProtectABlob() async throws {
        let directory = TestDirectory()
        let store = try await open(directory, capacity: 1_000_000)
        let log = EventLog(store)
        var seed: UInt64 = 0
        func publish() async throws -> Digest {
            seed += 1
            return try await store.publish(randomBytes(90_000, seed: seed), ["go/x@v\(seed).zip"])
        }
        for _ in 0..<8 { _ = try await publish() }
        let (read, unread) = (try await publish(), try await publish())
        // The policy learns of both, as of blobs that nobody has read.
        _ = await store.reclaimSpace(for: 200_000)
        #expect(store.usedBytes < 800_000)
        for _ in 0..<3 { #expect(try await store.bytes(read) != nil) }
        await store.flushTouches()
        for _ in 0..<30 { _ = try await publish() }
        #expect(log.evicted.count > 20)
        #expect(try await store.bytes(unread) == nil)
        #expect(try await store.bytes(read) != nil)
        await store.close()
    }

    @Test func loopLargerThanTheStoreGetsHits() async throws {
        let directory = TestDirectory()
        let store = try await directory.open(files: NoSyncFileSystem()) {
            ($0.capacity, $0.smallObjectLimit) = (3_000_000, 4096)
        }
        var hits = 0
        for round in 0..<4 {
            for seed in 0..<90 {
                let name = "oci/r/a@\(seed)"
                if let cached = try await store.reference(ReferenceName(name)) {
                    #expect(try await store.bytes(cached.digest) != nil)
                    if round >= 2 { hits += 1 }
                } else {
                    try await store.publish(randomBytes(50_000, seed: UInt64(seed)), [name])
                }
            }
        }
        #expect(hits > 180 / 4)
        await store.close()
    }

    @Test func pinProtectsReachableContentUntilRemoved() async throws {
        let directory = TestDirectory()
        let clock = TestClock()
        let store = try await directory.open(clock: clock.clock) {
            $0.capacity = 1_000_000
            $0.highWater = 0.9
            $0.lowWater = 0.6
            $0.smallObjectLimit = 4096
            $0.maxUnused = [.init(pattern: "oci/*", age: .seconds(3600))]
        }
        let layer = try await store.publish(randomBytes(90_000, seed: 1), ["oci/r/a@layer"])
        let other = try await store.publish(randomBytes(90_000, seed: 2), ["oci/r/b@layer"])
        let manifest = try await store.put(Array("manifest".utf8), references: [.sample("oci/r/a:1", layer)])
        store.setPinReach { pinned in pinned.map(\.digest) == [manifest] ? [layer] : [] }
        try await store.pin("oci/r/a:*")
        for seed in 10..<40 {
            try await store.publish(randomBytes(90_000, seed: UInt64(seed)), ["go/x@v\(seed).zip"])
        }
        #expect(try await store.bytes(layer) != nil)
        #expect(try await store.bytes(other) == nil)

        clock.advance(.seconds(7200))
        try await store.collectGarbage()
        #expect(try await store.bytes(layer) != nil)
        #expect(try await store.reference(try ReferenceName("oci/r/a@layer")) != nil)
        #expect(try await store.unpin("oci/r/a:*"))
        clock.advance(.seconds(7200))
        try await store.collectGarbage()
        #expect(try await store.bytes(layer) == nil)
        await store.close()
    }

    @Test func reloadsCapacityAndKeptNames() async throws {
        let directory = TestDirectory()
        let store = try await open(directory, capacity: 0)
        for seed in 0..<20 {
            try await store.publish(randomBytes(90_000, seed: UInt64(seed)), ["oci/site/a@\(seed)"])
        }
        let kept = Digest(of: randomBytes(90_000, seed: 0))
        await store.keepUp()
        #expect(try await store.references(prefix: "").count == 20)
        var next = store.configuration
        next.lowWater = 2
        #expect(throws: StoreError.self) { try store.applyLimits(of: next) }
        (next.lowWater, next.capacity, next.kept) = (0.6, 900_000, ["*@0"])
        try store.applyLimits(of: next)
        await store.keepUp()
        #expect(store.usedBytes <= 900_000)
        #expect(try await store.bytes(kept) != nil)
        let ingest = try await store.beginIngest()
        await #expect(throws: StoreError.noSpace) {
            try await ingest.write(randomBytes(1_000_000, seed: 30), at: 0)
        }
        await ingest.abandon()
        await store.close()
    }

    @Test func failsCleanlyWhenNothingIsEvictable() async throws {
        let directory = TestDirectory()
        let store = try await open(directory, capacity: 300_000)
        try await store.pin("*")
        let digest = try await store.publish(randomBytes(200_000, seed: 1), ["go/a@v1.zip"])
        let ingest = try await store.beginIngest()
        await #expect(throws: StoreError.noSpace) {
            try await ingest.write(randomBytes(150_000, seed: 2), at: 0)
        }
        await ingest.abandon()
        #expect(try await store.bytes(digest) == randomBytes(200_000, seed: 1))
        #expect(try await store.unpin("*"))
        try await store.publish(randomBytes(200_000, seed: 3), ["go/b@v1.zip"])
        #expect(try await store.bytes(digest) == nil)
        await store.close()
    }

    @Test func evictsSmallObjectsOnlyIfThatSuffices() async throws {
        let directory = TestDirectory()
        let store = try await open(directory, capacity: 1_000_000)
        try await store.pin("go/pinned@*")
        try await store.publish(randomBytes(800_000, seed: 1), ["go/pinned@v1.zip"])
        let small = try await store.put(randomBytes(4000, seed: 2))
        let newer = try await store.put(randomBytes(4000, seed: 3))
        #expect(await store.reclaimSpace(for: 150_000))
        #expect(await !store.reclaimSpace(for: 300_000))
        #expect(try await store.absentBlobs(among: [small, newer]).isEmpty)
        #expect(await store.reclaimSpace(for: 194_000))
        #expect(try await store.absentBlobs(among: [small, newer]).count == 1)
        await store.close()
    }

    @Test func evictedDeltaBaseStaysReadable() async throws {
        let directory = TestDirectory()
        let store = try await open(directory, capacity: 1_000_000)
        let bytes = randomBytes(600_000, seed: 1)
        let digest = try await store.publish(bytes)
        let base = try await store.deltaBase(digest)
        try await store.publish(randomBytes(600_000, seed: 2))
        #expect(try await store.bytes(digest) == nil)
        #expect(try await base?.bytes() == bytes)
        await store.close()
    }

    @Test func deduplicatesSharedContentBeforeEvicting() async throws {
        let directory = TestDirectory()
        let versions = TestZip.family(versions: 24, files: 60, changed: 2, seed: 4)
        let size = Int64(versions[0].count)
        let store = try await open(directory, capacity: size * 12)
        let log = EventLog(store)
        var digests: [Digest] = []
        for (index, bytes) in versions.enumerated() {
            digests.append(try await store.publish(bytes, ["go/m@v\(index).zip"]))
            try await store.indexChunks(digests[index])
        }
        #expect(log.evicted.isEmpty)
        for (digest, bytes) in zip(digests, versions) { #expect(try await store.bytes(digest) == bytes) }
        #expect(store.usedBytes <= size * 12)
        await store.close()
    }

    @Test(.timeLimit(.minutes(2)))
    func evictsDuringLongBackgroundWork() async throws {
        let (directory, disk) = (TestDirectory(), StuckDisk())
        let store = try await directory.open(files: disk) {
            $0.capacity = 1_000_000
            $0.smallObjectLimit = 4096
        }
        let slow = try await store.publish(randomBytes(90_000, seed: 1))
        disk.hold(slow.hex)
        let round = Task { await store.keepUp() }
        try await disk.reached()
        for seed in 10..<30 {
            try await store.publish(randomBytes(90_000, seed: UInt64(seed)), ["go/x@v\(seed).zip"])
        }
        #expect(store.usedBytes <= 1_000_000)
        disk.release()
        await round.value
        #expect(try await StoreAudit(store: store, directory: directory.path).findings() == [])
        await store.close()
    }

    @Test func readCountsSurviveRestart() async throws {
        let directory = TestDirectory()
        var store = try await open(directory, capacity: 1_000_000)
        let read = try await store.publish(randomBytes(90_000, seed: 1), ["go/read@v1.zip"])
        for _ in 0..<5 { _ = try await store.bytes(read) }
        for seed in 2..<9 {
            try await store.publish(randomBytes(90_000, seed: UInt64(seed)), ["go/x@v\(seed).zip"])
        }
        await store.close()
        store = try await open(directory, capacity: 1_000_000)
        for seed in 20..<30 {
            try await store.publish(randomBytes(90_000, seed: UInt64(seed)), ["go/y@v\(seed).zip"])
        }
        #expect(try await store.bytes(read) != nil)
        await store.close()
    }

    @Test func ageLimitExpiresOnlyUnusedUnpinnedNames() async throws {
        let directory = TestDirectory()
        let time = TestClock()
        let store = try await directory.open(clock: time.clock) {
            $0.maxUnused = [.init(pattern: "go/*@*-0.*", age: .seconds(3600))]
        }
        let old = try await store.put(
            Array("old".utf8), references: [.sample("go/a@v0-0.1.mod", Digest(of: []))])
        let both = try await store.put(
            Array("both".utf8),
            references: [.sample("go/b@v0-0.1.mod", Digest(of: [])), .sample("go/b@v1.mod", Digest(of: []))])
        let pinned = try await store.put(
            Array("pin".utf8), references: [.sample("go/c@v0-0.1.mod", Digest(of: []))])
        try await store.pin("go/c@*")
        time.advance(.seconds(1800))
        await store.keepUp()
        #expect(try await store.bytes(old) != nil)
        time.advance(.seconds(3600))
        await store.keepUp()
        #expect(try await store.bytes(old) == nil)
        #expect(try await store.bytes(both) != nil)
        #expect(try await store.bytes(pinned) != nil)
        #expect(try await store.reference(ReferenceName("go/b@v0-0.1.mod")) == nil)
        #expect(try await store.reference(ReferenceName("go/b@v1.mod")) != nil)
        await store.close()
    }

    @Test func nameLimitRemovesLeastRecentlyUsed() async throws {
        let directory = TestDirectory()
        let time = TestClock()
        let store = try await directory.open(clock: time.clock) {
            $0.maxUnused = [.init(pattern: "missing/*", age: .seconds(365 * 86_400), names: 3)]
        }
        func put(_ names: String...) async throws {
            for name in names {
                time.advance(.seconds(1))
                try await store.put(Array("404".utf8), references: [.sample(name, Digest(of: []))])
            }
        }
        func names() async throws -> [String] {
            await store.keepUp()
            return try await store.references(prefix: "").map(\.name.text)
        }
        try await put("go/a@v1.mod", "missing/go/a", "missing/go/b", "missing/go/c")
        #expect(try await names().count == 4)
        time.advance(.seconds(1))
        #expect(try await store.reference(ReferenceName("missing/go/a")) != nil)
        try await put("missing/go/d", "missing/go/e")
        #expect(try await names() == ["go/a@v1.mod", "missing/go/a", "missing/go/d", "missing/go/e"])
        try await put("missing/go/f")
        #expect(try await names() == ["go/a@v1.mod", "missing/go/d", "missing/go/e", "missing/go/f"])
        await store.close()
    }

    @Test func concurrentPinOrUsePreventsExpiry() async throws {
        let directory = TestDirectory()
        let time = TestClock()
        let store = try await directory.open(clock: time.clock) {
            $0.maxUnused = [.init(pattern: "go/*", age: .seconds(3600))]
        }
        func put(_ name: String) async throws {
            try await store.put(Array(name.utf8), references: [.sample(name, Digest(of: []))])
        }
        for name in ["go/kept@v1.mod", "go/old@v1.mod", "go/pinned@v1.mod", "go/used@v1.mod"] {
            try await put(name)
        }
        try await store.pin("go/kept@*")
        time.advance(.seconds(7200))
        // Asked for after the old names were listed and before any is dropped.
        store.setPinReach { [weak store] _ in
            try? await store?.pin("go/pinned@*")
            let name = "go/used@v1.mod"
            _ = try? await store?.put(Array(name.utf8), references: [.sample(name, Digest(of: []))])
            return []
        }
        try await store.collectGarbage()
        #expect(
            try await store.references(prefix: "").map(\.name.text)
                == ["go/kept@v1.mod", "go/pinned@v1.mod", "go/used@v1.mod"])
        await store.close()
    }

    @Test func evictsPartialDownloadAfterOlderContent() async throws {
        let directory = TestDirectory()
        let store = try await open(directory, capacity: 3_000_000)
        func publish(_ seeds: Range<UInt64>) async throws {
            for seed in seeds {
                try await store.publish(randomBytes(90_000, seed: seed), ["go/x@v\(seed).zip"])
            }
        }
        try await publish(0..<20)
        let bytes = randomBytes(2_000_000, seed: 100)
        let ingest = try await store.beginIngest(expected: Digest(of: bytes), size: 2_000_000)
        try await ingest.write(bytes[..<1_100_000], at: 0)
        await ingest.park()

        try await publish(20..<23)
        #expect(try await store.bytes(Digest(of: randomBytes(90_000, seed: 0))) == nil)
        #expect(store.parked.map(\.expected) == [Digest(of: bytes)])
        try await publish(23..<60)
        #expect(store.parked == [])
        #expect(store.usedBytes <= 3_000_000)
        #expect(try await StoreAudit(store: store, directory: directory.path).findings() == [])
        await store.close()
    }

    @Test func removesPartialDownloadOnceBlobIsStored() async throws {
        let directory = TestDirectory()
        let store = try await directory.open()
        let bytes = randomBytes(2_000_000, seed: 1)
        let first = try await store.beginIngest(expected: Digest(of: bytes), size: 2_000_000)
        try await first.write(bytes[..<1_500_000], at: 0)
        try await store.publish(bytes)
        await first.park()
        #expect(try await store.collectGarbage() == 1_500_000)
        #expect(store.parked == [] && store.usedBytes == 2_000_000)
        #expect(directory.files(below: "ingest") == [])
        await store.close()
    }

    @Test func compactsMostlyLivePacksWithoutExcessEviction() async throws {
        let directory = TestDirectory()
        let store = try await directory.open {
            $0.capacity = 1_000_000
            $0.highWater = 0.95
            $0.lowWater = 0.93
            $0.packSizeLimit = 64 << 10
        }
        let log = EventLog(store)
        try await store.pin("go/kept@*")
        // One record of five may go: never 30 % of a pack.
        for seed in 0..<230 {
            let name = seed % 5 == 0 ? "go/m@v\(seed).mod" : "go/kept@v\(seed).mod"
            try await store.put(
                randomBytes(4000, seed: UInt64(seed)), references: [.sample(name, Digest(of: []))])
        }
        #expect(log.evicted == [])
        #expect(await store.reclaimSpace(for: 90_000))
        #expect((23...30).contains(log.evicted.count))
        #expect(try await StoreAudit(store: store, directory: directory.path).findings() == [])
        await store.close()
    }

    @Test func reclaimsSpaceInPacks() async throws {
        let directory = TestDirectory()
        let store = try await open(directory, capacity: 500_000)
        for seed in 0..<400 {
            try await store.put(
                randomBytes(4000, seed: UInt64(seed)),
                references: [.sample("go/m@v\(seed).mod", Digest(of: []))])
        }
        #expect(store.usedBytes <= 500_000)
        #expect(try await StoreAudit(store: store, directory: directory.path).findings() == [])
        await store.close()
    }
}
