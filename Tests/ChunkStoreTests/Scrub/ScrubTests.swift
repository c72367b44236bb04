import ChunkStore
import Foundation
import Support
import Synchronization
import Testing

@testable import StoreTestSupport

@Suite("Scrub and verify")
struct ScrubTests {
    enum Harm: CaseIterable { case flippedBit, cutShort, missing, unreadable }

    private func harm(_ path: String, _ harm: Harm, at offset: Int, on disk: WornDisk) throws {
        switch harm {
        case .flippedBit: try flipBit(in: path, at: offset)
        case .cutShort: try cutFile(path, to: offset)
        case .missing: try FileManager.default.removeItem(atPath: path)
        case .unreadable: disk.wear(path, at: Int64(offset))
        }
    }

    @Test(arguments: Harm.allCases)
    func reportsAndDropsOnlyTheCorruptBlob(harm: Harm) async throws {
        let (directory, disk) = (TestDirectory(), WornDisk())
        let store = try await directory.open(files: disk)
        let good = try await store.publish(randomBytes(200_000, seed: 1), ["go/good@v1.zip"])
        let bad = try await store.publish(randomBytes(200_000, seed: 2), ["go/bad@v1.zip"])
        let path = directory.path + "/blobs/sha256/\(bad.hex.prefix(2))/\(bad.hex)"
        try self.harm(path, harm, at: 77_777, on: disk)
        let log = EventLog(store)
        let report = try await store.verify()
        #expect(report.blobs == 2 && report.isComplete)
        #expect(report.damaged.map(\.digest) == [bad])
        #expect(log.damaged == [bad])
        #expect(try await store.bytes(bad) == nil)
        #expect(try await store.reference(ReferenceName("go/bad@v1.zip")) == nil)
        #expect(try await store.bytes(good) == randomBytes(200_000, seed: 1))
        // Fetched again on demand.
        try await store.publish(randomBytes(200_000, seed: 2), ["go/bad@v1.zip"])
        #expect(try await store.verify().damaged.isEmpty)
        await store.close()
    }

    @Test(arguments: Harm.allCases)
    func packCorruptionDropsOnlyAffectedObjects(harm: Harm) async throws {
        let (directory, disk) = (TestDirectory(), WornDisk())
        let store = try await directory.open(files: disk) { $0.smallObjectLimit = 1024 }
        let versions = TestZip.family(versions: 3, files: 50, changed: 50, seed: 3)
        var digests: [Digest] = []
        for bytes in versions {
            digests.append(try await store.publish(bytes))
            _ = try await store.deduplicate(digests[digests.count - 1])
        }
        let pack = directory.path + "/packs/" + directory.files(below: "packs")[0]
        let size = try FileManager.default.attributesOfItem(atPath: pack)[.size] as? UInt64 ?? 0
        try self.harm(pack, harm, at: Int(size / 2), on: disk)
        await store.close()
        let again = try await directory.open(files: disk) { $0.smallObjectLimit = 1024 }
        let log = EventLog(again)
        let report = try await again.verify()
        #expect(!report.damaged.isEmpty)
        if harm == .flippedBit || harm == .unreadable { #expect(report.damaged.count < 3) }
        for (digest, bytes) in zip(digests, versions) {
            let found = try await again.bytes(digest)
            #expect(found == nil || found == bytes)
            #expect((found == nil) == log.damaged.contains(digest))
        }
        // Everything can be stored and folded again.
        for (digest, bytes) in zip(digests, versions) {
            try await again.publish(bytes)
            _ = try await again.deduplicate(digest)
            #expect(try await again.bytes(digest) == bytes)
        }
        #expect(try await again.verify().damaged.isEmpty)
        await again.close()
    }

    @Test func unreadableRecordIsAMissAndAllowsCompaction() async throws {
        let (directory, disk) = (TestDirectory(), WornDisk())
        let store = try await directory.open(files: disk) { $0.packSizeLimit = 50_000 }
        var digests: [Digest] = []
        for seed in 0..<60 { digests.append(try await store.put(randomBytes(3000, seed: UInt64(seed)))) }
        await store.close()
        // Nothing is in memory any more.
        let again = try await directory.open(files: disk) { $0.packSizeLimit = 50_000 }
        let pack = directory.path + "/packs/" + directory.files(below: "packs").min()!
        disk.wear(pack, at: 20_000)
        for digest in digests[..<5] + digests[9..<15] { try await again.remove(digest, because: "test") }
        #expect(try await again.rewritePacks() > 30_000)
        #expect(!FileManager.default.fileExists(atPath: pack))
        var lost: [Int] = []
        for seed in [5, 6, 7, 8] + Array(15..<60) {
            let bytes = try await again.bytes(digests[seed])
            if bytes == nil { lost.append(seed) }
            #expect(bytes == nil || bytes == randomBytes(3000, seed: UInt64(seed)))
        }
        #expect(lost == [6, 7])
        await again.close()
    }

    @Test func corruptChunkFailsReadAndDropsBlob() async throws {
        let directory = TestDirectory()
        let store = try await directory.open { $0.smallObjectLimit = 1024 }
        let bytes = TestZip.family(versions: 1, files: 50, changed: 1, seed: 4)[0]
        let digest = try await store.publish(bytes)
        _ = try await store.deduplicate(digest)
        let pack = directory.path + "/packs/" + directory.files(below: "packs")[0]
        try flipBit(in: pack, at: 60_000)
        let object = try await store.object(digest)
        let dropped = Signaller()
        store.observe { if case .removed = $0 { dropped.fire() } }
        await #expect(throws: StoreError.self) { try await object?.bytes() }
        await dropped.wait()
        #expect(try await store.bytes(digest) == nil)
        await store.close()
    }

    @Test func backgroundScrubFindsCorruption() async throws {
        let directory = TestDirectory()
        let time = TestClock()
        let store = try await directory.open(clock: time.clock)
        let digest = try await store.publish(randomBytes(200_000, seed: 5), ["go/bad@v1.zip"])
        time.advance(.seconds(3600))
        await store.close()
        try flipBit(in: directory.path + "/blobs/sha256/\(digest.hex.prefix(2))/\(digest.hex)", at: 77_777)
        let again = try await directory.open(clock: time.clock) {
            $0.maintenance.isEnabled = true
            $0.maintenance.interval = .milliseconds(20)
        }
        let dropped = Signaller()
        again.observe { if case .removed = $0 { dropped.fire() } }
        let name = try ReferenceName("go/bad@v1.zip")
        if try await again.reference(name) != nil { await dropped.wait() }
        #expect(try await again.reference(name) == nil)
        await again.close()
    }

    @Test func newContentIsDueAfterAnHourAlsoAcrossARestart() async throws {
        let directory = TestDirectory()
        let time = TestClock()
        var store = try await directory.open(clock: time.clock)
        try await store.publish(randomBytes(200_000, seed: 1))
        time.advance(.seconds(3000))
        try await store.publish(randomBytes(300_000, seed: 2))
        await store.close()
        store = try await directory.open(clock: time.clock)
        #expect(try await store.scrub(skipsNew: true).bytes == 0)
        #expect(try await store.verify().bytes == 500_000)
        time.advance(.seconds(600))
        #expect(try await store.scrub(skipsNew: true).bytes == 200_000)
        time.advance(.seconds(3000))
        #expect(try await store.scrub(skipsNew: true).bytes == 500_000)
        await store.close()
    }

    @Test func allContentIsDueAfterAnIndexRebuild() async throws {
        let directory = TestDirectory()
        var store = try await directory.open()
        try await store.publish(randomBytes(200_000, seed: 1))
        await store.close()
        try FileManager.default.removeItem(atPath: directory.path + "/index.sqlite")
        store = try await directory.open()
        #expect(try await store.scrub(skipsNew: true).bytes == 200_000)
        #expect(try await store.scrub(skipsNew: true).bytes == 0)
        await store.close()
    }

    @Test(arguments: [Harm.flippedBit, .cutShort, .unreadable])
    func keepsRecordsThatAreReadTogetherWithCorruptOne(harm: Harm) async throws {
        let (directory, disk) = (TestDirectory(), WornDisk())
        let store = try await directory.open(files: disk)
        var digests: [Digest] = []
        for seed in 0..<5 { digests.append(try await store.put(randomBytes(10_000, seed: UInt64(seed)))) }
        try await store.remove(digests[1], because: "test")
        try self.harm(
            directory.path + "/packs/" + directory.files(below: "packs")[0], harm, at: 45_500, on: disk)
        let report = try await store.verify { _ in }
        #expect(report.blobs == 4)
        #expect(report.damaged.map(\.digest) == [digests[4]])
        await store.close()
    }

    @Test func progressCoversTheWholeStore() async throws {
        let directory = TestDirectory()
        let store = try await directory.open()
        for seed in 0..<20 { try await store.put(randomBytes(3000, seed: UInt64(seed))) }
        let seen = Mutex<[VerifyProgress]>([])
        _ = try await store.verify { progress in seen.withLock { $0.append(progress) } }
        let all = seen.withLock { $0 }
        #expect(all.map(\.blobs) == Array(1...20))
        #expect(all.last == VerifyProgress(blobs: 20, bytes: 60_000, totalBlobs: 20, totalBytes: 60_000))
        await store.close()
    }
}

/// Something that a test waits for.
final class Signaller: Sendable {
    private let stream: AsyncStream<Void>
    private let continuation: AsyncStream<Void>.Continuation

    init() { (stream, continuation) = AsyncStream.makeStream(of: Void.self) }

    func fire() { continuation.yield() }

    func wait() async { for await _ in stream { return } }
}
